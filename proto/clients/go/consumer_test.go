package conclave

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"
)

func fastReports(timing *timing) { timing.report = 0 }

func (w *fakeWatch) held(t *testing.T) string {
	return w.parse(t).HeldVersions[arnOf("db")]
}

// failOver ends a stream and returns the next one.
func (w *fakeWatch) failOver(f *fakeCluster) *fakeWatch {
	w.end <- noQuorum()
	return receive(f.t, f.watches)
}

func TestUserAgentSaysWhoReadsAndWhy(t *testing.T) {
	f := newFakeCluster(t)
	client := f.client()
	follow(f, client)
	followed := f.lastCallTo(getSecretValue).md
	instance := regexp.MustCompile(fmt.Sprintf(` instance/[\w.-]+:%d:[0-9a-f]{16} `, os.Getpid()))
	equal(t, instance.MatchString(followed.Get("user-agent")[0]), true)
	equal(t, followed.Get("x-user-agent")[0], "watching")

	for reader, isSame := range map[*Client]bool{client: true, f.client(): false} {
		_, err := reader.Get(background, "db")
		check(t, err)
		plain := f.lastCallTo(getSecretValue).md
		equal(t, len(plain.Get("x-user-agent")), 0)
		equal(t, plain.Get("user-agent")[0] == followed.Get("user-agent")[0], isSame)
	}
}

func TestRefusedWatchCausesAPlainRead(t *testing.T) {
	for name, refuse := range map[string]func(*fakeWatch){
		"not reported": func(watch *fakeWatch) { watch.send(1, synced()) },
		"watch denied": func(watch *fakeWatch) { watch.end <- denial() },
	} {
		refuse := refuse
		t.Run(name, func(t *testing.T) {
			f := newFakeCluster(t)
			_, watch := follow(f, f.client())
			refuse(watch)
			until(t, "another read", func() bool { return len(f.callsTo(getSecretValue)) == 2 })
			equal(t, len(f.lastCallTo(getSecretValue).md.Get("x-user-agent")), 0)
		})
	}
}

func TestExpiredSessionCausesNoPlainRead(t *testing.T) {
	f := newFakeCluster(t)
	_, watch := follow(f, f.client())
	watch.end <- expired()
	until(t, "another read", func() bool { return len(f.callsTo(getSecretValue)) == 2 })
	equal(t, f.lastCallTo(getSecretValue).md.Get("x-user-agent")[0], "watching")
}

func TestReportResumesTheStreamWithoutARead(t *testing.T) {
	f := newFakeCluster(t)
	_, first := follow(f, f.client(func(timing *timing) { timing.report = 200 * time.Millisecond }))
	equal(t, first.held(t), "1")
	first.send(1, changed("1", false), synced())
	f.rotate()
	first.send(5, changed("2", false))
	watch := receive(t, f.watches)
	equal(t, watch.held(t), "2")
	equal(t, watch.parse(t).GetAfterIndex(), 5)
	equal(t, watch.node, first.node)

	watch.send(5, reset(), changed("2", false), synced())
	equal(t, watch.failOver(f).held(t), "2")
	equal(t, len(f.callsTo(getSecretValue)), 2)
}

func TestVersionIsReportedOnceEveryUserHasAppliedIt(t *testing.T) {
	f := newFakeCluster(t)
	attempts := make(chan func() error)
	apply := func(*Secret) error { return (<-attempts)() }
	cached, watch := follow(f, f.client(fastReports, fastRetries), WithOnChange(apply))
	notifications := cached.Changed()
	f.rotate()
	watch.send(1, changed("2", false), synced())
	attempts <- func() error { return errors.New("rejected") }
	attempts <- func() error { panic("broken") }
	receive(t, notifications)
	untilValue(t, cached, "password2")
	watch = watch.failOver(f)
	equal(t, watch.held(t), "1")
	watch.send(1, synced())
	attempts <- func() error { return nil }
	watch = receive(t, f.watches)
	equal(t, watch.held(t), "2")

	f.rotate()
	watch.send(2, changed("3", false), synced())
	attempts <- func() error { return nil }
	untilValue(t, cached, "password3")
	watch = watch.failOver(f)
	equal(t, watch.held(t), "2")
	watch.send(2, synced())
	receive(t, notifications)
	untilValue(t, cached, "password3")
	equal(t, receive(t, f.watches).held(t), "3")
}

func TestClosedSecretLeavesTheWatch(t *testing.T) {
	f := newFakeCluster(t)
	client := f.client(fastReports)
	db, watch := follow(f, client)
	mustCache(t, client, "api")
	watch.send(1, changed("1", false), synced())
	receive(t, f.watches).send(1, changed("1", false), changedSecret("api", "1", false), synced())
	db.Close()
	equal(t, fmt.Sprint(receive(t, f.watches).parse(t).SecretIds), "[api]")
}
