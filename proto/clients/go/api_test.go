package conclave_test

import (
	"context"
	"fmt"
	"time"

	"conclave.invalid/conclave"
	"conclave.invalid/conclave/secretsv1"
	"google.golang.org/grpc/status"
)

// The released API. This file stops compiling if a name is removed or a signature changes.

var _ func() (*conclave.Client, error) = conclave.FromEnv
var _ func(time.Duration) conclave.CacheOption = conclave.WithMaxStale

var _ interface {
	Cached(context.Context, string, ...conclave.CacheOption) (*conclave.Cached, error)
	Close() error
	Get(context.Context, string) (*conclave.Secret, error)
	Secrets() secretsv1.SecretsClient
} = (*conclave.Client)(nil)

var _ interface {
	Changed() <-chan struct{}
	Close()
	Current() (*conclave.Secret, error)
	Refresh(context.Context) (*conclave.Secret, error)
} = (*conclave.Cached)(nil)

var _ interface {
	Bytes() []byte
	JSON(any) error
	Text() (string, error)
} = (*conclave.Secret)(nil)

var _ fmt.Stringer = conclave.Secret{Name: "", ARN: "", VersionID: ""}

var _ interface {
	error
	GRPCStatus() *status.Status
	Is(error) bool
	Unwrap() error
} = &conclave.Error{Code: "", Message: "", RequestID: ""}

var _ = []error{
	conclave.ErrAccessDenied,
	conclave.ErrClosed,
	conclave.ErrNotFound,
	conclave.ErrStale,
	conclave.ErrUnauthenticated,
	conclave.ErrUnavailable,
}
