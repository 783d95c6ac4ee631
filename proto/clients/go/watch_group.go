package conclave

import (
	"context"
	"sync"
)

// maxWatchedSecrets is the number of secrets that one watch can name.
const maxWatchedSecrets = 1000

// watchGroups assigns a client's cached secrets to watches. It opens another watch only if the others are full.
type watchGroups struct {
	mutex sync.Mutex
	all   map[*watchGroup]bool
}

// watchGroup is the set of cached secrets that share one watch.
type watchGroup struct {
	// owner's mutex guards the fields below.
	owner   *watchGroups
	members map[*Cached]bool
	// grown is true if the watch's request lacks a member.
	grown bool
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

// remove stops the watch after its last member. Otherwise, the stream continues, and its extra events have no effect.
func (g *watchGroup) remove(cached *Cached) {
	g.owner.mutex.Lock()
	defer g.owner.mutex.Unlock()
	delete(g.members, cached)
	if len(g.members) == 0 {
		delete(g.owner.all, g)
		g.stop()
	}
}

// snapshot returns the members for a new stream, and reports whether any were added since the last call.
func (g *watchGroup) snapshot() (members []*Cached, grown bool) {
	g.owner.mutex.Lock()
	defer g.owner.mutex.Unlock()
	for cached := range g.members {
		members = append(members, cached)
	}
	grown, g.grown = g.grown, false
	return members, grown
}

// onGrowth calls interrupt once the last snapshot lacks a member, which may already be the case.
func (g *watchGroup) onGrowth(interrupt func()) {
	g.owner.mutex.Lock()
	defer g.owner.mutex.Unlock()
	g.interrupt = interrupt
	if g.grown {
		interrupt()
	}
}
