package conclave

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func mustCache(t *testing.T, client *Client, name string) *Cached {
	t.Helper()
	cached, err := client.Cached(background, name)
	check(t, err)
	return cached
}

func TestSecretsShareOneWatch(t *testing.T) {
	f := newFakeCluster(t)
	client := f.client()
	db, first := follow(f, client)
	api, sameDB := mustCache(t, client, "api"), mustCache(t, client, "db")
	first.send(1, changed("1", false), synced())
	receive(t, first.stream.Context().Done())
	watch := receive(t, f.watches)
	equal(t, watch.node, first.node)
	equal(t, len(watch.parse(t).SecretIds), 2)
	equal(t, watch.parse(t).AfterIndex, nil)

	f.rotate()
	watch.send(2, changedSecret("api", "1", false), changed("2", false), synced())
	untilValue(t, db, "password2")
	untilValue(t, sameDB, "password2")
	untilValue(t, api, "password1")

	db.Close()
	sameDB.Close()
	watch.send(3, changed("2", true), changedSecret("api", "2", false))
	untilValue(t, api, "password2")
	api.Close()
	receive(t, watch.stream.Context().Done())
	_, watch = follow(f, client)
	equal(t, len(watch.parse(t).SecretIds), 1)
}

func TestFullWatchGetsASecondOne(t *testing.T) {
	f := newFakeCluster(t)
	client := f.client()
	_, first := follow(f, client)
	for i := 0; i < maxWatchedSecrets; i++ {
		mustCache(t, client, fmt.Sprint(i))
	}
	equal(t, len(receive(t, f.watches).parse(t).SecretIds), 1)
	first.send(1, changed("1", false), synced())
	equal(t, len(receive(t, f.watches).parse(t).SecretIds), maxWatchedSecrets)
}

func TestWatchMovesToARenewedSession(t *testing.T) {
	f := newFakeCluster(t)
	f.useWebIdentity()
	client := f.client()
	_, watch := follow(f, client)
	source := client.keys.(*sessions)
	margins := map[time.Duration]bool{}
	for i := 0; i < 20; i++ {
		check(t, source.replace(background, source.latest.Load()))
		latest := source.latest.Load()
		margins[latest.expires.Sub(latest.renewAt).Round(time.Minute)] = true
	}
	equal(t, len(margins) > 1, true)

	watch.send(7, changed("1", false), synced(), progress())
	watch = receive(t, f.watches)
	equal(t, watch.md.Get("x-amz-security-token")[0], "session21")
	equal(t, watch.parse(t).GetAfterIndex(), 7)
}

func TestOverloadIsRetriedOnEveryPath(t *testing.T) {
	f := newFakeCluster(t)
	f.useWebIdentity()
	responses := []error{
		nodeError(codes.ResourceExhausted, "ThrottlingException"), status.Error(codes.ResourceExhausted, "proxy"), noQuorum(), nil,
	}
	var calls atomic.Int32
	f.onCall(func(context.Context, fakeCall) error { return responses[int(calls.Add(1)-1)%len(responses)] })
	follow(f, f.client())
	for _, method := range []string{assumeRoleWithWebIdentity, getSecretValue, watchSecrets} {
		equal(t, len(f.callsTo(method)), len(responses))
	}
}
