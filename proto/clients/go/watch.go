package conclave

import (
	"context"
	"log"
	"time"

	"google.golang.org/grpc"

	"conclave.invalid/conclave/secretsv1"
)

// watch reports the changes of one secret to its cache, across successive streams from different nodes.
type watch struct {
	cached *Cached
	// index and history are the position from which the next stream resumes.
	index   uint64
	history []byte
	// synced is false until the full state has arrived. Until then, a new stream starts from the beginning.
	synced bool
	// reported is true if the state so far includes the secret.
	reported bool
	// failures counts the streams that have ended since the last progress event.
	failures int
}

func (w *watch) run(ctx context.Context) {
	client := w.cached.client
	for refusals := 0; ; {
		opened, err := w.stream(ctx)
		if ctx.Err() != nil {
			return
		}
		w.failures++
		var delay time.Duration
		if rounds := w.failures / len(client.nodes); rounds > 0 {
			delay = exponentialBackoff(rounds-1, initialBackoff, maxOutageBackoff)
		}
		if opened {
			refusals = 0
			if isRefusal(err) {
				// The read shows whether the refusal lasts. A session may just have expired.
				w.cached.requestRead()
			}
		} else if isRefusal(err) {
			if refusals++; refusals == 1 {
				log.Printf("conclave: cannot watch %s; polling it instead: %v", w.cached.name, err)
				w.cached.onUnwatched()
			}
			w.synced = false
			delay = exponentialBackoff(refusals-1, client.timing.retry, client.timing.poll)
		}
		if !sleep(ctx, delay) {
			return
		}
	}
}

// stream handles the events of one stream until it fails, and reports whether there were any.
func (w *watch) stream(ctx context.Context) (opened bool, err error) {
	client := w.cached.client
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	call, err := client.prepare(ctx, watchSecrets, w.request())
	if err != nil {
		return false, err
	}
	// Opening a stream waits only for the connection, which a paused node never completes.
	timeout := time.AfterFunc(client.timing.attempt, cancel)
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
		}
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
	request := &secretsv1.WatchSecretsRequest{SecretIds: []string{w.cached.name}}
	if w.synced {
		request.AfterIndex, request.History = &w.index, w.history
	} else {
		w.reported = false
		w.cached.onReset()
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
		w.reported = true
		changed := event.Changed
		w.cached.onChanged(changed.Secret.GetArn(), changed.CurrentVersionId, changed.ValueRefused)
	case *secretsv1.WatchSecretsResponse_Gone:
		w.cached.onUnwatched()
	case *secretsv1.WatchSecretsResponse_Reset_:
		w.synced, w.reported = false, false
		w.cached.onReset()
	case *secretsv1.WatchSecretsResponse_Synced:
		if !w.synced && !w.reported {
			log.Printf("conclave: cannot watch %s, which is missing or not permitted; polling it every minute instead. "+
				"Watching requires secretsmanager:DescribeSecret", w.cached.name)
			w.cached.onUnwatched()
		}
		w.synced = true
		w.cached.onProgress()
	case *secretsv1.WatchSecretsResponse_Progress:
		// A node that ends each stream after its first message is not healthy, so only this event resets the backoff.
		w.failures = 0
		w.cached.onProgress()
	}
}
