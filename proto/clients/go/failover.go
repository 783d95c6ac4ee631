package conclave

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
)

// read makes a call that is safe to repeat. It moves from node to node until one gives a definite response.
func (c *Client) read(ctx context.Context, keys keySource, method string, request []byte, response any) error {
	// The caller's metadata is meant for other services.
	ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(ctx, nil), c.timing.deadline)
	defer cancel()
	key, err := keys.current(ctx)
	if err != nil {
		return c.unlessClosed(err)
	}
	rejection := c.tryNodes(ctx, key, method, request, response)
	if !rejectsCredential(rejection) || !keys.discard(key) {
		return rejection
	}
	if key, err = keys.current(ctx); err == nil {
		err = c.tryNodes(ctx, key, method, request, response)
	}
	if err != nil && !isRefusal(err) {
		// A revoked session that could not be replaced must not look like an outage.
		return c.unlessClosed(rejection)
	}
	return err
}

func (c *Client) tryNodes(ctx context.Context, key *accessKey, method string, request []byte, response any) error {
	var best, untrusted *Error
	throttled, hasTurn, timeouts := false, false, 0
	defer func() {
		if hasTurn {
			c.budget.turn.release()
		}
	}()
	first := int(c.preferred.Load())
	for attempt := 0; ; attempt++ {
		index, round := (first+attempt)%len(c.nodes), attempt/len(c.nodes)
		if round > 0 || throttled {
			sleep(ctx, exponentialBackoff(round-1, initialBackoff, maxReadBackoff))
		}
		if ctx.Err() != nil || c.lifetime.Err() != nil {
			return c.unlessClosed(unavailable(best, ctx.Err()))
		}
		node := c.nodes[index]
		attemptCtx, cancel := context.WithTimeout(ctx, c.timing.attempt*time.Duration(round+1))
		err := node.conn.Invoke(c.withMetadata(attemptCtx, node, key, method, request), method, request, response)
		cancel()
		if err == nil {
			c.budget.recordSuccess()
			c.preferred.Store(int32(index))
			return nil
		}
		failure := fromStatus(node, err)
		if errors.Is(failure, errUntrusted) {
			untrusted = failure
		} else if !failure.isTransient() {
			return failure
		}
		// Each node has its own list of CAs, so every node gets a chance to accept the certificate.
		if untrusted != nil && attempt >= len(c.nodes)-1 {
			return untrusted
		}
		throttled = isThrottled(failure)
		if ctx.Err() != context.Canceled {
			c.avoid(index)
		}
		// The last attempt often reaches a node that is down, while an earlier response explains the outage.
		if best == nil || failure.fromNode || !best.fromNode && ctx.Err() == nil {
			best = failure
		}
		timedOut := failure.status == codes.DeadlineExceeded
		if timedOut {
			timeouts++
		}
		isExhausted := (throttled || timedOut) && c.budget.recordOverload()
		// A hung node also times out, so a call may always leave as many nodes as the cluster can lose.
		isFailover := timedOut && (timeouts == 1 || timeouts <= len(c.nodes)/2)
		if isExhausted && !isFailover && !hasTurn {
			if hasTurn = c.budget.takeTurn(ctx, method == getSecretValue); !hasTurn {
				return c.unlessClosed(unavailable(best, ctx.Err()))
			}
		}
	}
}

// avoid prefers the next node to the one at index, unless another call has already moved on.
func (c *Client) avoid(index int) {
	c.preferred.CompareAndSwap(int32(index), int32((index+1)%len(c.nodes)))
}

func (c *Client) unlessClosed(err error) error {
	if c.lifetime.Err() != nil {
		return ErrClosed
	}
	return err
}

// withMetadata adds the region and, unless key is nil, a signature that is valid only for this request on this node.
func (c *Client) withMetadata(
	ctx context.Context, node *node, key *accessKey, method string, request []byte,
) context.Context {
	outgoing, _ := metadata.FromOutgoingContext(ctx)
	md := outgoing.Copy()
	if c.region != "" && len(md.Get("conclave-region")) == 0 && len(md.Get("x-conclave-region")) == 0 {
		md.Set("conclave-region", c.region)
	}
	if key != nil {
		key.sign(md, node.address, method, request, time.Now())
	}
	return metadata.NewOutgoingContext(ctx, md)
}
