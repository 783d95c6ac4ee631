package conclave

import (
	"context"
	"errors"
	"time"
)

// attempts holds the state of one call that is safe to repeat.
//
// An attempt is never canceled before its call ends, because its node may only be slow. Further attempts run beside it,
// and the first response wins. This is gRPC's hedging policy (gRFC A6), which grpc-go does not implement.
type attempts struct {
	client  *Client
	key     *accessKey
	method  string
	request []byte

	// open holds the attempts that await a response, by the index of their node.
	open    map[int]attempt
	results chan result
	// latest is the index of the node that got the latest attempt, or -1.
	latest  int
	hasSlot bool
	// due fires when the next attempt may be sent. That is a hedge, unless it replaces a failed attempt.
	due      *time.Timer
	isRetry  bool
	failures int
	// best is the most informative failure, and untrusted is the latest rejection of the client certificate.
	best, untrusted *Error
}

type attempt struct {
	sent time.Time
	// served is the number of calls that the node had served by then.
	served uint64
}

type result struct {
	index    int
	response []byte
	err      error
}

// tryNodes sends the request until a node gives a definite response, or ctx ends.
func (c *Client) tryNodes(ctx context.Context, key *accessKey, method string, request []byte, response any) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a := attempts{
		client: c, key: key, method: method, request: request,
		open: map[int]attempt{}, results: make(chan result, len(c.nodes)), latest: -1,
	}
	defer a.releaseSlot()
	data, err := a.run(ctx)
	if err != nil {
		return c.unlessClosed(err)
	}
	if err := (codec{}).Unmarshal(data, response); err != nil {
		return undecodable(err)
	}
	return nil
}

func (a *attempts) run(ctx context.Context) ([]byte, error) {
	if err := a.send(ctx); err != nil {
		return nil, err
	}
	defer func() { a.due.Stop() }()
	// budget is nil unless a hedge is due.
	var budget hedgeBudget
	for {
		select {
		case result := <-a.results:
			if result.err == nil {
				a.recordSuccess(result.index)
				return result.response, nil
			}
			if err := a.handleFailure(ctx, result); err != nil {
				return nil, err
			}
			budget = nil
			continue
		case <-ctx.Done():
			return nil, unavailable(a.best, ctx.Err())
		case <-a.client.lifetime.Done():
			return nil, ErrClosed
		case <-a.due.C:
			if !a.isRetry {
				if len(a.open) < len(a.client.nodes) {
					budget = a.client.hedges
				}
				continue
			}
		case <-budget:
			budget = nil
		}
		if err := a.send(ctx); err != nil {
			return nil, err
		}
	}
}

// send starts an attempt on the next node that has none. Such a node must exist.
func (a *attempts) send(ctx context.Context) error {
	client := a.client
	if err := a.acquireSlot(ctx); err != nil {
		return err
	}
	index := int(client.preferred.Load())
	if a.latest >= 0 {
		client.avoid(a.latest)
		index = (a.latest + 1) % len(client.nodes)
	}
	for !a.open[index].sent.IsZero() {
		index = (index + 1) % len(client.nodes)
	}
	node := client.nodes[index]
	a.open[index], a.latest = attempt{time.Now(), node.served.Load()}, index
	a.schedule(client.timing.hedge, false)
	go func() {
		var response []byte
		err := node.conn.Invoke(client.withMetadata(ctx, node, a.key, a.method, a.request), a.method, a.request, &response)
		a.results <- result{index, response, err}
	}()
	return nil
}

func (a *attempts) schedule(delay time.Duration, isRetry bool) {
	if a.due != nil {
		a.due.Stop()
	}
	a.due, a.isRetry = time.NewTimer(delay), isRetry
}

func (a *attempts) recordSuccess(index int) {
	client, winner := a.client, a.open[index]
	client.preferred.Store(int32(index))
	client.nodes[index].served.Add(1)
	client.limit.recordSuccess()
	if time.Since(winner.sent) < client.timing.hedge {
		client.hedges.refill()
	}
	for other, attempt := range a.open {
		if attempt.sent.Before(winner.sent) {
			client.nodes[other].recordOvertaken(attempt.served)
		}
	}
}

// handleFailure schedules the next attempt, or returns the error that ends the call.
func (a *attempts) handleFailure(ctx context.Context, result result) error {
	client := a.client
	delete(a.open, result.index)
	a.failures++
	failure := fromStatus(client.nodes[result.index], result.err)
	if errors.Is(failure, errUntrusted) {
		a.untrusted = failure
	} else if !failure.isTransient() {
		return failure
	}
	// Each node has its own list of CAs, so every node gets a chance to accept the certificate.
	if a.untrusted != nil && a.failures >= len(client.nodes) {
		return a.untrusted
	}
	if ctx.Err() != context.Canceled {
		client.avoid(result.index)
	}
	// The last attempt often reaches a node that is down, while an earlier response explains the outage.
	if a.best == nil || failure.fromNode || !a.best.fromNode && ctx.Err() == nil {
		a.best = failure
	}
	rounds := a.failures / len(client.nodes)
	backoff := exponentialBackoff(rounds-1, initialBackoff, maxReadBackoff)
	switch {
	case isThrottled(failure):
		client.limit.recordThrottling()
		if len(a.open) > 0 {
			a.schedule(client.timing.hedge, false)
			return nil
		}
		a.releaseSlot()
	case rounds == 0:
		backoff = 0
	}
	a.schedule(backoff, true)
	return nil
}

func (a *attempts) acquireSlot(ctx context.Context) error {
	if a.hasSlot {
		return nil
	}
	client, waiting := a.client, ctx
	if a.method == getSecretValue && time.Since(client.created) >= client.timing.startup {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, client.timing.slotWait)
		defer cancel()
	}
	if a.hasSlot = client.limit.enter(waiting); a.hasSlot {
		return nil
	}
	if a.best == nil {
		return heldBack(ctx.Err())
	}
	return unavailable(a.best, ctx.Err())
}

func (a *attempts) releaseSlot() {
	if a.hasSlot {
		a.hasSlot = false
		a.client.limit.leave()
	}
}
