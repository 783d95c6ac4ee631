package conclave

import (
	"errors"
	"fmt"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Test for these errors with [errors.Is].
var (
	// ErrNotFound means that the secret does not exist or has no current version.
	ErrNotFound = errors.New("conclave: not found")
	// ErrAccessDenied means that a policy does not allow the request.
	ErrAccessDenied = errors.New("conclave: access denied")
	// ErrUnauthenticated means that the cluster rejected the client's credential.
	ErrUnauthenticated = errors.New("conclave: credential rejected")
	// ErrUnavailable means that no node served the request in time.
	ErrUnavailable = errors.New("conclave: cluster unavailable")
	// ErrStale means that no node has confirmed a cached value within the time set by [WithMaxStale]. Such an error also
	// matches ErrUnavailable.
	ErrStale = errors.New("conclave: cached value is too old")
	// ErrClosed means that the [Client] or the [Cached] has been closed.
	ErrClosed = errors.New("conclave: closed")
)

const (
	codeUnavailable = "ServiceUnavailable"
	codeThrottling  = "ThrottlingException"
)

// Error is a failed request. If the request failed because its context ended, it wraps the context's error.
type Error struct {
	// Code is the AWS error code, such as "ResourceNotFoundException". For a response that did not come from a node, it
	// is the name of the gRPC status.
	Code string
	// Message is meant for people, and may change between releases.
	Message string
	// RequestID identifies the request in the audit trail. It is empty if no node responded.
	RequestID string

	status   codes.Code
	endpoint string
	// fromNode is false if a proxy or the connection failed, so that the cluster has decided nothing.
	fromNode bool
	cause    error
}

func (e *Error) Error() string {
	if e.RequestID == "" {
		return fmt.Sprintf("conclave: %s: %s", e.Code, e.Message)
	}
	return fmt.Sprintf("conclave: %s: %s (request %s)", e.Code, e.Message, e.RequestID)
}

// Is reports whether target is the sentinel error of this package that describes e.
func (e *Error) Is(target error) bool {
	switch e.status {
	case codes.NotFound:
		return target == ErrNotFound && e.fromNode
	case codes.PermissionDenied:
		return target == ErrAccessDenied
	case codes.Unauthenticated:
		return target == ErrUnauthenticated
	case codes.Unavailable:
		return target == ErrUnavailable
	default:
		return false
	}
}

func (e *Error) Unwrap() error { return e.cause }

// GRPCStatus lets [status.Code] classify the error.
func (e *Error) GRPCStatus() *status.Status { return status.New(e.status, e.Error()) }

func fromStatus(node *node, err error) *Error {
	s := status.Convert(err)
	e := &Error{Code: s.Code().String(), Message: redactMessage(s.Message()), status: s.Code(), endpoint: node.address}
	for _, detail := range s.Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.Domain == "conclave" {
			e.Code, e.RequestID, e.fromNode = info.Reason, info.Metadata["request_id"], true
		}
	}
	if !e.fromNode && e.status == codes.Unavailable {
		// The node would reject the certificate. That is a loss of access, not an outage.
		if rejection := node.tls.rejection(); rejection != nil {
			e.Code, e.Message, e.status, e.fromNode = "UnrecognizedClientException", rejection.Error(), codes.Unauthenticated, true
			e.cause = rejection
		}
	}
	return e
}

// unavailable reports a call that ended without a definite response. best is its most informative failure, if any.
func unavailable(best *Error, cause error) *Error {
	e := &Error{Code: codeUnavailable, Message: fmt.Sprint(cause), status: codes.Unavailable, cause: cause}
	if best != nil {
		e.Message = fmt.Sprintf("no node served the request: %s: %s", best.endpoint, best.Message)
		e.RequestID = best.RequestID
		if best.fromNode {
			e.Code = best.Code
		}
	}
	return e
}

// heldBack reports a call that was never sent, because nodes throttle the client.
func heldBack(cause error) *Error {
	message := "the request was not sent, because the cluster is throttling this client"
	return &Error{Code: codeThrottling, Message: message, status: codes.Unavailable, cause: cause}
}

func undecodable(cause error) *Error {
	return &Error{Code: codes.Internal.String(), Message: "cannot decode the response", status: codes.Internal, cause: cause}
}

// isTransient reports whether another node or a later attempt may succeed.
func (e *Error) isTransient() bool {
	switch e.status {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Unknown:
		// Waiting for the identity provider would use up the deadline, and make an expired session look like an outage.
		return e.Code != "IDPCommunicationError"
	case codes.Internal, codes.Unauthenticated:
		// The connection broke, or its certificate has just expired and the next one will use the renewed certificate.
		return !e.fromNode
	default:
		return isThrottled(e)
	}
}

// isThrottled reports whether a node or a proxy has asked the client to slow down.
func isThrottled(err error) bool {
	var e *Error
	return errors.As(err, &e) && (e.Code == codeThrottling || e.status == codes.ResourceExhausted && !e.fromNode)
}

// isRefusal reports whether the cluster has decided that the caller cannot have the value. Any other failure is treated
// as an outage.
func isRefusal(err error) bool {
	var e *Error
	if !errors.As(err, &e) || !e.fromNode || e.isTransient() {
		return false
	}
	switch e.Code {
	case "InternalServiceError", "IDPCommunicationError", "InvalidSignatureException":
		// A signature is invalid if a clock is wrong.
		return false
	default:
		return true
	}
}

// rejectsCredential reports whether the credential has expired or was revoked.
func rejectsCredential(err error) bool {
	var e *Error
	return errors.As(err, &e) && (e.Code == "ExpiredTokenException" || e.Code == "UnrecognizedClientException")
}
