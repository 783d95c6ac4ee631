package conclave

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/protobuf/proto"
)

// node is the channel to one endpoint.
type node struct {
	// address is also the authority of each request, which the signature covers.
	address string
	conn    *grpc.ClientConn
	tls     reloadingTLS
	closing sync.Once
	// served counts the calls that have succeeded here.
	served atomic.Uint64
	// watches holds a *context.CancelFunc for each watch stream.
	watches sync.Map
}

func dial(address, userAgent string, files tlsFiles) (*node, error) {
	tls := reloadingTLS{credentials.NewTLS(nil), files, new(atomic.Bool), new(atomic.Pointer[time.Time])}
	// grpc.NewClient, which supersedes grpc.Dial, is missing from the versions that distributions ship.
	conn, err := grpc.Dial("passthrough:///"+address,
		grpc.WithTransportCredentials(tls),
		// These detect a paused node. A busy one acknowledges pings ahead of the requests that wait for it. gRPC permits
		// no shorter interval.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 2 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{
			// By default, a node that has restarted stays unused for up to two minutes.
			Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 2 * time.Second},
			// A connection attempt outlives the call that waits for it, so that a slow name lookup can finish.
			MinConnectTimeout: 20 * time.Second,
		}),
		grpc.WithDefaultCallOptions(grpc.ForceCodec(codec{}), grpc.CallContentSubtype(codec{}.Name())),
		grpc.WithUserAgent(userAgent),
		grpc.WithDisableRetry(),
		grpc.WithNoProxy(),
	)
	if err != nil {
		return nil, err
	}
	return &node{address: address, conn: conn, tls: tls}, nil
}

// recordOvertaken records that another node has answered a call that was sent here first, when this node had served
// that many calls. Unless it has served others since, its watches follow.
func (n *node) recordOvertaken(served uint64) {
	if n.served.Load() != served {
		return
	}
	n.watches.Range(func(cancel, _ any) bool {
		(*cancel.(*context.CancelFunc))()
		return true
	})
}

func (n *node) close() (err error) {
	n.closing.Do(func() { err = n.conn.Close() })
	return err
}

// codec passes serialized messages through, because a request must be sent exactly as it was signed.
type codec struct{}

func (codec) Name() string { return "proto" }

func (codec) Marshal(message any) ([]byte, error) {
	switch message := message.(type) {
	case []byte:
		return message, nil
	case proto.Message:
		return proto.Marshal(message)
	default:
		return nil, fmt.Errorf("%T is not a Protocol Buffers message", message)
	}
}

func (codec) Unmarshal(data []byte, message any) error {
	switch message := message.(type) {
	case *[]byte:
		*message = append([]byte(nil), data...)
		return nil
	case proto.Message:
		return proto.Unmarshal(data, message)
	default:
		return fmt.Errorf("%T is not a Protocol Buffers message", message)
	}
}
