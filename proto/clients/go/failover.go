package conclave

import (
	"context"
	"time"

	"google.golang.org/grpc/metadata"
)

// read makes a call that is safe to repeat. It tries the nodes until one gives a definite response.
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
	if method == getSecretValue && ctx.Value(watchingKey{}) != nil {
		// gRPC fixes the user agent for each channel, so the node appends this metadata to it.
		md.Set("x-user-agent", "watching")
	}
	if key != nil {
		key.sign(md, node.address, method, request, time.Now())
	}
	return metadata.NewOutgoingContext(ctx, md)
}
