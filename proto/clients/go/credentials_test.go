package conclave

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"conclave.invalid/conclave/secretsv1"
)

// The expected value is from botocore's SigV4Auth, for the body "\x00\x00\x00\x00\x03\x0a\x01s".
func TestSignatureMatchesBotocore(t *testing.T) {
	md := metadata.Pairs("conclave-region", "eu-west-1", "x-conclave-consistency", "stale;  max-age=5", "other", "x")
	key := newAccessKey("AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY", "FwoGZXIvYXdzEXAMPLE==")
	key.sign(md, "127.0.0.1:7400", getSecretValue, []byte("\x0a\x01s"), time.Date(2026, 12, 24, 13, 30, 5, 0, time.UTC))
	equal(t, md.Get("authorization")[0], "AWS4-HMAC-SHA256 "+
		"Credential=AKIAIOSFODNN7EXAMPLE/20261224/us-east-1/conclave/aws4_request, "+
		"SignedHeaders=conclave-region;host;x-amz-date;x-amz-security-token;x-conclave-consistency, "+
		"Signature=230fb065fc812cba34679cce08a3b7c4af7f315aeb56c4fe190d50559f2e04f6")
}

func TestEachNodeAndStreamGetsItsOwnSignature(t *testing.T) {
	f := newFakeCluster(t)
	f.useAccessKey()
	f.onCall(func(_ context.Context, call fakeCall) error {
		if call.node == 0 {
			return noQuorum()
		}
		return nil
	})
	client := f.client()
	mustGet(t, client)
	ctx := metadata.AppendToOutgoingContext(background, "conclave-consistency", "lease")
	stream, err := client.Secrets().WatchSecrets(ctx, &secretsv1.WatchSecretsRequest{SecretIds: []string{"db"}})
	check(t, err)
	watch := receive(t, f.watches)
	watch.send(7, synced())
	response, err := stream.Recv()
	check(t, err)
	equal(t, response.Index, 7)
	equal(t, watch.md.Get("conclave-consistency")[0], "lease")

	for _, call := range append(f.callsTo(getSecretValue), watch.fakeCall) {
		date, err := time.Parse("20060102T150405Z", call.md.Get("x-amz-date")[0])
		check(t, err)
		expected := call.md.Copy()
		newAccessKey("AKIA", "key-secret", "").sign(expected, call.md.Get(":authority")[0], call.method, call.request, date)
		equal(t, call.md.Get("authorization")[0], expected.Get("authorization")[0])
	}
}

func TestNewConnectionUsesTheRenewedCertificate(t *testing.T) {
	f := newFakeCluster(t)
	f.env["CONCLAVE_ENDPOINTS"], _, _ = strings.Cut(f.env["CONCLAVE_ENDPOINTS"], ",")
	client := f.client()
	mustGet(t, client)
	equal(t, f.lastCallTo(getSecretValue).subject, "first")
	f.renewCertificate("second", time.Hour)
	f.dropConnections()
	mustGet(t, client)
	equal(t, f.lastCallTo(getSecretValue).subject, "second")
}

func TestExpiredCertificateStopsCurrentUntilItIsRenewed(t *testing.T) {
	f := newFakeCluster(t)
	cached, watch := follow(f, f.client(fastRetries))
	watch.send(1, changed("1", false), synced())
	f.reconnectWith("old", -time.Hour)
	until(t, "a rejection", func() bool {
		_, err := cached.Current()
		return errors.Is(err, ErrUnauthenticated) && strings.Contains(err.Error(), "client.pem expired on")
	})
	f.renewCertificate("new", time.Hour)
	untilValue(t, cached, "password1")
}

func TestUntrustedCertificateStopsCurrentUntilANodeAcceptsIt(t *testing.T) {
	f := newFakeCluster(t)
	cached, watch := follow(f, f.client(fastRetries))
	watch.send(1, changed("1", false), synced())
	f.reconnectWith("!0 !1 !2", time.Hour)
	until(t, "a rejection", func() bool {
		_, err := cached.Current()
		return errors.Is(err, ErrUnauthenticated)
	})
	f.renewCertificate("!0 !1", time.Hour)
	untilValue(t, cached, "password1")
}

func TestSessionRenewsInTheBackgroundWithTheNewToken(t *testing.T) {
	f := newFakeCluster(t)
	f.useWebIdentity()
	f.mutex.Lock()
	f.sessionLifetime = 200 * time.Millisecond
	f.mutex.Unlock()
	mustGet(t, f.client(func(timing *timing) { timing.retry = 10 * time.Millisecond }))
	first := f.callsTo(assumeRoleWithWebIdentity)[0]
	equal(t, string(first.request), "\x0a\x04role\x12\x0bconclave-go\x1a\x06token1")
	equal(t, len(first.md.Get("authorization")), 0)

	f.write("AWS_WEB_IDENTITY_TOKEN_FILE", []byte("token2"))
	until(t, "a renewal", func() bool { return string(field(f.lastCallTo(assumeRoleWithWebIdentity).request, 3)) == "token2" })
}

func TestRejectedSessionIsReplaced(t *testing.T) {
	f := newFakeCluster(t)
	f.useWebIdentity()
	f.onCall(func(_ context.Context, call fakeCall) error {
		if strings.Join(call.md.Get("x-amz-security-token"), "") == "session1" {
			return expired()
		}
		return nil
	})
	client := f.client()
	mustGet(t, client)
	mustGet(t, client)
	equal(t, len(f.callsTo(assumeRoleWithWebIdentity)), 2)
}

func TestFailedRenewalDoesNotHideARejection(t *testing.T) {
	f := newFakeCluster(t)
	f.useWebIdentity()
	client := f.client()
	mustGet(t, client)
	for want, renewal := range map[error]error{
		ErrAccessDenied:    denial(),
		ErrUnauthenticated: nodeError(codes.Unavailable, "IDPCommunicationError"),
	} {
		renewal := renewal
		f.onCall(func(_ context.Context, call fakeCall) error {
			if call.method == assumeRoleWithWebIdentity {
				return renewal
			}
			return expired()
		})
		if _, err := client.Get(background, "db"); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	check(t, os.Remove(f.env["AWS_WEB_IDENTITY_TOKEN_FILE"]))
	_, err := client.Get(background, "db")
	equal(t, errors.Is(err, ErrUnauthenticated), true)
}
