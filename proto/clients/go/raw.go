package conclave

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// rawConn sends each call once, to the preferred node.
type rawConn struct {
	client *Client
}

func (r rawConn) Invoke(ctx context.Context, method string, request, response any, opts ...grpc.CallOption) error {
	call, err := r.client.prepare(ctx, method, request)
	if err != nil {
		return err
	}
	return call.observe(call.node.conn.Invoke(call.ctx, method, call.request, response, opts...))
}

func (r rawConn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return &rawStream{client: r.client, ctx: ctx, desc: desc, method: method, opts: opts}, nil
}

// rawStream is a server stream that opens when the stub sends the request, which it does before it returns the stream.
// gRPC sends the headers as soon as a stream opens, and the signature in them must cover the request.
type rawStream struct {
	grpc.ClientStream
	call *rawCall

	client *Client
	ctx    context.Context
	desc   *grpc.StreamDesc
	method string
	opts   []grpc.CallOption
}

func (s *rawStream) SendMsg(request any) (err error) {
	if s.call, err = s.client.prepare(s.ctx, s.method, request); err != nil {
		return err
	}
	if s.ClientStream, err = s.call.node.conn.NewStream(s.call.ctx, s.desc, s.method, s.opts...); err != nil {
		return s.call.observe(err)
	}
	return s.ClientStream.SendMsg(s.call.request)
}

func (s *rawStream) RecvMsg(response any) error {
	return s.call.observe(s.ClientStream.RecvMsg(response))
}

// rawCall is a request that is ready to be sent to one node.
type rawCall struct {
	client  *Client
	ctx     context.Context
	index   int
	node    *node
	key     *accessKey
	request []byte
}

func (c *Client) prepare(ctx context.Context, method string, message any) (*rawCall, error) {
	request, err := codec{}.Marshal(message)
	if err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "cannot serialize the request: %v", err)
	}
	key, err := c.keys.current(ctx)
	if err != nil {
		return nil, err
	}
	index := int(c.preferred.Load())
	node := c.nodes[index]
	return &rawCall{c, c.withMetadata(ctx, node, key, method, request), index, node, key, request}, nil
}

// observe returns err, and keeps the next call away from the node or the session that caused it.
func (c *rawCall) observe(err error) error {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded:
		c.client.avoid(c.index)
	case codes.Unauthenticated:
		if rejectsCredential(fromStatus(c.node, err)) {
			c.client.keys.discard(c.key)
		}
	}
	return err
}
