package conclave

import (
	"context"
	"reflect"
	"sync"
	"time"
)

// maxWatchedSecrets is the number of secrets that one watch can name.
const maxWatchedSecrets = 1000

// watchGroups assigns a client's cached secrets to watches. It opens another watch only if the others are full.
type watchGroups struct {
	reportInterval time.Duration

	// A Cached may lock this mutex while it holds its own, but not the other way around.
	mutex sync.Mutex
	all   map[*watchGroup]bool
}

// watchGroup is the set of cached secrets that share one watch.
type watchGroup struct {
	// reporting is held while a report is computed, so that a check never compares with one that is being replaced.
	reporting sync.Mutex

	// owner's mutex guards the fields below.
	owner   *watchGroups
	members map[*Cached]bool
	// grown is true if the watch's request lacks a member.
	grown bool
	// reported is the report in the watch's request, and isReportOutdated is true if the members hold other versions.
	reported         map[string]string
	reportedAt       time.Time
	isReportOutdated bool
	isCheckScheduled bool
	// interrupt ends the last stream that has delivered its initial state. A stream that is still starting continues,
	// or a steady flow of new members could keep every stream from reporting anything.
	interrupt func()
	stop      context.CancelFunc
}

func (w *watchGroups) add(cached *Cached) *watchGroup {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	group := w.withCapacity(cached.client)
	group.members[cached] = true
	group.grown = true
	group.interrupt()
	return group
}

func (w *watchGroups) withCapacity(client *Client) *watchGroup {
	for group := range w.all {
		if len(group.members) < maxWatchedSecrets {
			return group
		}
	}
	ctx, stop := context.WithCancel(client.lifetime)
	group := &watchGroup{owner: w, members: map[*Cached]bool{}, interrupt: func() {}, stop: stop}
	w.all[group] = true
	go (&watch{client: client, group: group}).run(ctx)
	return group
}

// scheduleReports makes each watch check soon whether its members hold other versions than it has reported.
func (w *watchGroups) scheduleReports() {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	for group := range w.all {
		group.scheduleCheck()
	}
}

// members returns the members of all groups. Those of two groups can follow the same secret.
func (w *watchGroups) members() (members []*Cached) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	for group := range w.all {
		members = append(members, group.memberList()...)
	}
	return members
}

// remove stops the watch after its last member. Otherwise, the next report leaves the member's secret out of the watch.
func (g *watchGroup) remove(cached *Cached) {
	g.owner.mutex.Lock()
	defer g.owner.mutex.Unlock()
	delete(g.members, cached)
	if len(g.members) == 0 {
		delete(g.owner.all, g)
		g.stop()
	}
	for group := range g.owner.all {
		group.scheduleCheck()
	}
}

// snapshot returns the members for a new stream, and reports whether any were added since the last call.
func (g *watchGroup) snapshot() (members []*Cached, grown bool) {
	g.owner.mutex.Lock()
	defer g.owner.mutex.Unlock()
	grown, g.grown = g.grown, false
	return g.memberList(), grown
}

// memberList requires the owner's mutex.
func (g *watchGroup) memberList() (members []*Cached) {
	for cached := range g.members {
		members = append(members, cached)
	}
	return members
}

// report returns the versions that a new stream reports for members.
func (g *watchGroup) report(members []*Cached) map[string]string {
	g.reporting.Lock()
	defer g.reporting.Unlock()
	report := heldVersions(members, g.owner.members())
	g.owner.mutex.Lock()
	defer g.owner.mutex.Unlock()
	g.reported = report
	g.reportedAt = time.Now()
	g.isReportOutdated = false
	return report
}

// scheduleCheck requires the owner's mutex.
func (g *watchGroup) scheduleCheck() {
	if !g.isCheckScheduled {
		g.isCheckScheduled = true
		time.AfterFunc(g.untilNextReport(), g.checkReport)
	}
}

func (g *watchGroup) untilNextReport() time.Duration {
	return time.Until(g.reportedAt.Add(g.owner.reportInterval))
}

// checkReport replaces the stream if its report is outdated.
func (g *watchGroup) checkReport() {
	g.reporting.Lock()
	defer g.reporting.Unlock()
	g.owner.mutex.Lock()
	g.isCheckScheduled = false
	members := g.memberList()
	g.owner.mutex.Unlock()
	report := heldVersions(members, g.owner.members())

	g.owner.mutex.Lock()
	defer g.owner.mutex.Unlock()
	switch {
	case reflect.DeepEqual(report, g.reported):
	case g.untilNextReport() > 0:
		g.scheduleCheck()
	default:
		g.isReportOutdated = true
		g.interrupt()
	}
}

// onOutdated calls interrupt once the last request lacks a member or has an outdated report, which may already be so.
func (g *watchGroup) onOutdated(interrupt func()) {
	g.owner.mutex.Lock()
	defer g.owner.mutex.Unlock()
	g.interrupt = interrupt
	if g.grown || g.isReportOutdated {
		interrupt()
	}
}
