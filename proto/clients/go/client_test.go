package conclave

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"conclave.invalid/conclave/secretsv1"
)

func mustGet(t *testing.T, client *Client) string {
	t.Helper()
	secret, err := client.Get(background, "db")
	check(t, err)
	text, err := secret.Text()
	check(t, err)
	return text
}

func TestConfigurationErrorsNameTheVariable(t *testing.T) {
	f := newFakeCluster(t)
	noCertificate := func(env map[string]string) map[string]string {
		env["CONCLAVE_CERT"], env["CONCLAVE_KEY"] = "", ""
		return env
	}
	for want, changes := range map[string]map[string]string{
		"CONCLAVE_ENDPOINTS is not set":        {"CONCLAVE_ENDPOINTS": ""},
		"CONCLAVE_ENDPOINTS lists no node":     {"CONCLAVE_ENDPOINTS": " ,"},
		"not in the form host:port":            {"CONCLAVE_ENDPOINTS": "https://127.0.0.1"},
		"CONCLAVE_CA is not set":               {"CONCLAVE_CA": ""},
		"contains no PEM certificate":          {"CONCLAVE_CA": f.env["CONCLAVE_KEY"]},
		"cannot read CONCLAVE_CERT":            {"CONCLAVE_CERT": f.env["CONCLAVE_CERT"] + ".missing"},
		"CONCLAVE_KEY is not set":              {"CONCLAVE_KEY": "", "AWS_ACCESS_KEY_ID": "A", "AWS_SECRET_ACCESS_KEY": "B"},
		"CONCLAVE_KEY must be the path":        {"CONCLAVE_KEY": "-----BEGIN PRIVATE KEY-----\nhunter2"},
		"AWS_REGION contains a space":          {"AWS_REGION": "eu-west-1\n"},
		"no credentials":                       noCertificate(map[string]string{}),
		"AWS_SECRET_ACCESS_KEY is not set":     noCertificate(map[string]string{"AWS_ACCESS_KEY_ID": "A"}),
		"AWS_WEB_IDENTITY_TOKEN_FILE is not s": noCertificate(map[string]string{"AWS_ROLE_ARN": "role"}),
	} {
		_, err := newClient(func(name string) string {
			if value, ok := changes[name]; ok {
				return value
			}
			return f.env[name]
		}, slowTiming)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	f.renewCertificate("old", -time.Hour)
	_, err := newClient(f.getenv, slowTiming)
	equal(t, strings.Contains(err.Error(), "client.pem expired on"), true)
}

func TestGetSendsItsRegionAndNotTheCallersMetadata(t *testing.T) {
	f := newFakeCluster(t)
	f.env["AWS_REGION"] = "eu-west-1"
	ctx := metadata.AppendToOutgoingContext(background, "authorization", "Bearer x", "conclave-region", "other")
	_, err := f.client().Get(ctx, "db")
	check(t, err)
	call := f.lastCallTo(getSecretValue)
	equal(t, strings.Join(call.md.Get("conclave-region"), ","), "eu-west-1")
	equal(t, len(call.md.Get("authorization")), 0)
}

func TestRefusalIsNotRetried(t *testing.T) {
	f := newFakeCluster(t)
	client := f.client()
	for sentinel, response := range map[error]error{
		ErrNotFound: notFound(), ErrAccessDenied: denial(), ErrUnauthenticated: expired(),
	} {
		f.fail(response)
		_, err := client.Get(background, "db")
		var e *Error
		if !errors.Is(err, sentinel) || errors.Is(err, ErrUnavailable) || !errors.As(err, &e) {
			t.Fatalf("got %v, want %v", err, sentinel)
		}
		equal(t, e.RequestID, "r-1")
		equal(t, e.Message, "message of "+e.Code)
	}
	equal(t, len(f.callsTo(getSecretValue)), 3)

	f.fail(status.Error(codes.NotFound, "from a proxy"))
	_, err := client.Get(background, "db")
	equal(t, err != nil && !errors.Is(err, ErrNotFound), true)
}

func TestGetFailsOverAndStaysOnTheWorkingNode(t *testing.T) {
	f := newFakeCluster(t)
	f.servers[0].Stop()
	f.onCall(func(_ context.Context, call fakeCall) error {
		if call.node == 1 {
			return noQuorum()
		}
		return nil
	})
	client := f.client()
	equal(t, mustGet(t, client), "password1")
	equal(t, mustGet(t, client), "password1")
	equal(t, len(f.callsTo(getSecretValue)), 3)
}

func TestOutageReportsTheNodesReasonAndTheContextsError(t *testing.T) {
	f := newFakeCluster(t)
	f.servers[1].Stop()
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	f.onCall(func(attempt context.Context, call fakeCall) error {
		if call.node == 2 {
			cancel()
			<-attempt.Done()
		}
		return noQuorum()
	})
	_, err := f.client().Get(ctx, "db")
	if !errors.Is(err, ErrUnavailable) || !errors.Is(err, context.Canceled) ||
		!strings.Contains(err.Error(), "message of ServiceUnavailable (request r-1)") {
		t.Fatal(err)
	}
	_, err = f.client(func(timing *timing) { timing.deadline = 50 * time.Millisecond }).Get(background, "db")
	equal(t, errors.Is(err, ErrUnavailable) && errors.Is(err, context.DeadlineExceeded), true)
}

func TestRawStubDoesNotRetry(t *testing.T) {
	f := newFakeCluster(t)
	f.fail(noQuorum())
	stub := f.client().Secrets()
	for node := 0; node < 2; node++ {
		_, err := stub.PutSecretValue(background, &secretsv1.PutSecretValueRequest{SecretId: "db"})
		equal(t, status.Code(err), codes.Unavailable)
		calls := f.callsTo("/conclave.secrets.v1.Secrets/PutSecretValue")
		equal(t, len(calls), node+1)
		equal(t, calls[node].node, node)
	}
}

func TestCloseEndsEverything(t *testing.T) {
	f := newFakeCluster(t)
	client := f.client()
	cached, err := client.Cached(background, "db")
	check(t, err)
	check(t, client.Close())
	check(t, client.Close())
	receive(t, cached.Changed())
	_, err = cached.Current()
	equal(t, errors.Is(err, ErrClosed), true)
	_, err = cached.Refresh(background)
	equal(t, errors.Is(err, ErrClosed), true)
	_, err = client.Get(background, "db")
	equal(t, errors.Is(err, ErrClosed), true)
}
