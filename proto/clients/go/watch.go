package conclave

import (
	"context"
	"errors"
	"log"
	"time"

	"google.golang.org/grpc"

	"conclave.invalid/conclave/secretsv1"
)

// watchDebounce lets secrets that are cached in quick succession share one new stream.
const watchDebounce = 50 * time.Millisecond

// errReplaced ends a healthy stream that lacks a secret, uses an old session or has reported old versions.
var errReplaced = errors.New("replaced")

// watch reports changes to a group of cached secrets, across successive streams from different nodes.
type watch struct {
	client *Client
	group  *watchGroup
	// members holds the secrets of the current stream by their partial ARN.
	members map[string][]*Cached
	// index and history are the position from which the next stream resumes.
	index   uint64
	history []byte
	// synced is false until the full state has arrived. Until then, a new stream starts from the beginning.
	synced bool
	// failures counts the streams that have ended since the last progress event.
	failures int
}

func (w *watch) run(ctx context.Context) {
	client := w.client
	delay := watchDebounce
	for refusals := 0; sleep(ctx, delay); {
		opened, err := w.stream(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == errReplaced {
			delay, refusals = watchDebounce, 0
			continue
		}
		w.failures++
		delay = 0
		if rounds := w.failures / len(client.nodes); rounds > 0 || isThrottled(err) {
			delay = exponentialBackoff(rounds-1, initialBackoff, maxOutageBackoff)
		}
		if opened {
			refusals = 0
			if isRefusal(err) {
				// The read shows whether the refusal lasts. A session may just have expired.
				w.each((*Cached).requestRead)
			}
		} else if isRefusal(err) {
			if refusals++; refusals == 1 {
				log.Printf("conclave: cannot watch secrets; polling them instead: %v", err)
			}
			if !rejectsCredential(err) {
				w.each((*Cached).onRefused)
			} else if refusals == 1 {
				// The session may just have expired. A plain read would then count against a client that keeps watching.
				w.each((*Cached).onReset)
				w.each((*Cached).requestRead)
			}
			w.synced = false
			delay = exponentialBackoff(refusals-1, client.timing.retry, client.timing.poll)
		}
	}
}

// stream handles the events of one stream until it fails, and reports whether there were any.
func (w *watch) stream(ctx context.Context) (opened bool, err error) {
	client := w.client
	wanted, replace := context.WithCancel(ctx)
	defer replace()
	ctx, cancel := context.WithCancel(wanted)
	defer cancel()
	call, err := client.prepare(ctx, watchSecrets, w.request())
	if err != nil {
		return false, err
	}
	call.node.watches.Store(&cancel, nil)
	defer call.node.watches.Delete(&cancel)
	// Opening a stream waits only for the connection, which a paused node never completes.
	timeout := time.AfterFunc(client.timing.hedge, cancel)
	defer timeout.Stop()
	stream, err := call.node.conn.NewStream(call.ctx, &grpc.StreamDesc{ServerStreams: true}, watchSecrets)
	if err == nil {
		// For a method without a client stream, this also closes the sending side.
		err = stream.SendMsg(call.request)
	}
	for err == nil {
		timeout.Reset(client.timing.streamIdle)
		response := new(secretsv1.WatchSecretsResponse)
		if err = stream.RecvMsg(response); err == nil {
			opened = true
			w.handle(response)
			if w.synced {
				w.group.onOutdated(replace)
			}
			// A stream ends when its session expires, which happens at the same time for clients that started together.
			if response.GetProgress() != nil && client.keys.hasReplaced(call.key) {
				return true, errReplaced
			}
		}
	}
	if wanted.Err() != nil {
		return opened, errReplaced
	}
	failure := fromStatus(call.node, err)
	if rejectsCredential(failure) {
		client.keys.discard(call.key)
	} else if !isRefusal(failure) {
		client.avoid(call.index)
	}
	return opened, failure
}

func (w *watch) request() *secretsv1.WatchSecretsRequest {
	members, grown := w.group.snapshot()
	request := &secretsv1.WatchSecretsRequest{HeldVersions: w.group.report(members)}
	named := map[string]bool{}
	w.members = map[string][]*Cached{}
	for _, cached := range members {
		w.members[cached.partialARN] = append(w.members[cached.partialARN], cached)
		if !named[cached.name] {
			named[cached.name] = true
			request.SecretIds = append(request.SecretIds, cached.name)
		}
	}
	if w.synced && !grown {
		request.AfterIndex, request.History = &w.index, w.history
	} else {
		w.reset()
	}
	return request
}

func (w *watch) handle(response *secretsv1.WatchSecretsResponse) {
	w.index = response.Index
	if len(response.History) > 0 {
		w.history = response.History
	}
	switch event := response.Event.(type) {
	case *secretsv1.WatchSecretsResponse_Changed:
		arn := event.Changed.Secret.GetArn()
		for _, cached := range w.members[partialARN(arn)] {
			cached.onChanged(event.Changed)
		}
	case *secretsv1.WatchSecretsResponse_Gone:
		for _, cached := range w.members[partialARN(event.Gone.Arn)] {
			cached.onUnwatched()
		}
	case *secretsv1.WatchSecretsResponse_Reset_:
		w.reset()
	case *secretsv1.WatchSecretsResponse_Synced:
		if !w.synced {
			w.each((*Cached).onSynced)
		}
		w.synced = true
		w.each((*Cached).onProgress)
	case *secretsv1.WatchSecretsResponse_Progress:
		// A node that ends each stream after its first message is not healthy, so only this event resets the backoff.
		w.failures = 0
		w.each((*Cached).onProgress)
	}
}

func (w *watch) reset() {
	w.synced = false
	w.each((*Cached).onReset)
}

func (w *watch) each(report func(*Cached)) {
	for _, members := range w.members {
		for _, cached := range members {
			report(cached)
		}
	}
}

// partialARN removes the random suffix. Unlike the ARN, the result stays the same if the secret is created again, and
// unlike the name, it differs between accounts.
func partialARN(arn string) string {
	if end := len(arn) - len("-AbCdEf"); end > 0 {
		return arn[:end]
	}
	return arn
}
