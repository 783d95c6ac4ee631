package conclave

import (
	"context"
	"strings"
	"testing"
	"time"

	"conclave.invalid/conclave/secretsv1"
)

type rotationState struct {
	version       int
	pending, step string
}

// script puts the cluster into the next of these states for each read.
func (f *fakeCluster) script(states ...rotationState) {
	advance := func(context.Context, fakeCall) error {
		f.mutex.Lock()
		defer f.mutex.Unlock()
		if len(states) > 0 {
			f.version, f.step = states[0].version, states[0].step
			f.labels = map[string]string{pendingLabel: states[0].pending}
			states = states[1:]
		}
		return nil
	}
	check(f.t, advance(background, fakeCall{}))
	f.onCall(advance)
}

// movePrevious sets the current and the previous version, and returns the event for that.
func (f *fakeCluster) movePrevious(version int, current, previous string) *secretsv1.WatchSecretsResponse {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	f.version = version
	f.labels = map[string]string{previousLabel: previous}
	event := changed(current, false)
	event.GetChanged().Secret.VersionIdsToStages = map[string]*secretsv1.Stages{previous: {Stages: []string{previousLabel}}}
	return event
}

func accepted(t *testing.T, cached *Cached) string {
	secrets, err := cached.Accepted(background)
	check(t, err)
	var versions []string
	for _, secret := range secrets {
		versions = append(versions, secret.VersionID)
	}
	return strings.Join(versions, " ")
}

func TestRefreshCrossesTheGapInAnyOrderOfEvents(t *testing.T) {
	setting, tested := rotationState{1, "2", "setSecret"}, rotationState{1, "2", "testSecret"}
	for name, test := range map[string]struct {
		states []rotationState
		want   string
	}{
		"not set yet": {[]rotationState{{1, "2", "createSecret"}}, "1"},
		"set":         {[]rotationState{setting, setting, tested, tested}, "2"},
		"rolled back": {[]rotationState{tested, {1, "2", ""}, {1, "", ""}}, "1"},
		"denied":      {[]rotationState{tested, {1, "", "testSecret"}, tested}, "1"},
		"finished":    {[]rotationState{tested, {2, "", ""}, {2, "", ""}}, "2"},
	} {
		test := test
		t.Run(name, func(t *testing.T) {
			f := newFakeCluster(t)
			cached, _ := follow(f, f.client(func(timing *timing) { timing.refresh = time.Hour }))
			f.script(test.states...)
			secret, err := cached.Refresh(background)
			check(t, err)
			equal(t, secret.VersionID, test.want)
			equal(t, len(f.callsTo(getSecretValue)), 1+len(test.states))
		})
	}
}

func TestRefreshGivesUpOnAStepThatHangs(t *testing.T) {
	f := newFakeCluster(t)
	cached, _ := follow(f, f.client(func(timing *timing) { timing.rotationWait = 50 * time.Millisecond }))
	f.script(rotationState{1, "2", "setSecret"})
	secret, err := cached.Refresh(background)
	check(t, err)
	equal(t, secret.VersionID, "1")
}

func TestPendingVersionIsAcceptedButNotCurrent(t *testing.T) {
	f := newFakeCluster(t)
	cached, _ := follow(f, f.client())
	f.script(rotationState{1, "2", "finishSecret"})
	_, err := cached.Refresh(background)
	check(t, err)
	equal(t, accepted(t, cached), "1 2")
	untilValue(t, cached, "password1")
	equal(t, len(cached.Changed()), 0)
}

func TestPreviousVersionIsAcceptedUntilItIsRetired(t *testing.T) {
	f := newFakeCluster(t)
	cached, watch := follow(f, f.client())
	watch.send(1, f.movePrevious(2, "2", "1"), synced())
	untilValue(t, cached, "password2")
	equal(t, len(f.callsTo(getSecretValue)), 2)
	equal(t, accepted(t, cached), "2 1")
	reads := len(f.callsTo(getSecretValue))
	equal(t, accepted(t, cached), "2 1")
	equal(t, len(f.callsTo(getSecretValue)), reads)

	watch.send(2, f.movePrevious(4, "4", "3")) // The watch has skipped a version.
	until(t, "the previous version", func() bool { return accepted(t, cached) == "4 3" })
	watch.send(3, f.movePrevious(4, "4", "4"))
	until(t, "its retirement", func() bool { return accepted(t, cached) == "4" })
}
