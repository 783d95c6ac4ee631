package conclave

import (
	"context"
	"log"
	"sync"
	"sync/atomic"
	"time"
)

// keySource provides the key that signs requests.
type keySource interface {
	// current returns nil if requests are not signed.
	current(ctx context.Context) (*accessKey, error)
	// discard records that a node has rejected the key, and reports whether the source can replace it.
	discard(key *accessKey) bool
	// hasReplaced reports whether the source has a newer key.
	hasReplaced(key *accessKey) bool
}

type fixedKey struct {
	key *accessKey
}

func (f fixedKey) current(context.Context) (*accessKey, error) { return f.key, nil }
func (fixedKey) discard(*accessKey) bool                       { return false }
func (fixedKey) hasReplaced(*accessKey) bool                   { return false }

// sessions exchanges a web identity token for role sessions.
type sessions struct {
	client   *Client
	identity webIdentity
	latest   atomic.Pointer[session]
	// renewing is held while a session is being created.
	renewing lock
	started  sync.Once
}

type session struct {
	key              *accessKey
	renewAt, expires time.Time
	rejected         atomic.Bool
}

func (s *session) isUsable() bool {
	return s != nil && !s.rejected.Load() && time.Now().Before(s.expires)
}

func newSessions(client *Client, identity webIdentity) *sessions {
	return &sessions{client: client, identity: identity, renewing: make(lock, 1)}
}

func (s *sessions) current(ctx context.Context) (*accessKey, error) {
	old := s.latest.Load()
	if old.isUsable() {
		return old.key, nil
	}
	err := s.replace(ctx, old)
	if err == nil {
		return s.latest.Load().key, nil
	}
	if old == nil || isRefusal(err) || ctx.Err() != nil {
		return nil, err
	}
	// Only a node's response to the old session can tell an outage from a loss of access.
	log.Printf("conclave: cannot renew the session: %v", err)
	return old.key, nil
}

func (s *sessions) discard(key *accessKey) bool {
	if latest := s.latest.Load(); latest != nil && latest.key == key {
		latest.rejected.Store(true)
	}
	return true
}

func (s *sessions) hasReplaced(key *accessKey) bool {
	return s.latest.Load().key != key
}

// replace creates a session, unless a concurrent call has already replaced the old one.
func (s *sessions) replace(ctx context.Context, old *session) error {
	if err := s.renewing.acquire(ctx); err != nil {
		return err
	}
	defer s.renewing.release()
	if s.latest.Load() != old {
		return nil
	}
	key, expires, err := s.identity.assumeRole(ctx, s.client)
	if err != nil {
		return err
	}
	// The minimum prevents a busy loop if this machine's clock is ahead of the cluster's.
	lifetime := time.Until(expires)
	if minimum := 2 * s.client.timing.retry; lifetime < minimum {
		lifetime = minimum
	}
	now := time.Now()
	s.latest.Store(&session{key: key, renewAt: now.Add(withJitter(lifetime / 2)), expires: now.Add(lifetime)})
	s.started.Do(func() { go s.keepRenewing(s.client.lifetime) })
	return nil
}

// keepRenewing replaces each session by half its lifetime, which leaves time to retry while the session still works.
func (s *sessions) keepRenewing(ctx context.Context) {
	for failures := 0; ; {
		old := s.latest.Load()
		delay := time.Until(old.renewAt)
		if failures > 0 {
			delay = exponentialBackoff(failures-1, s.client.timing.retry, s.client.timing.poll)
		}
		if !sleep(ctx, delay) {
			return
		}
		if s.latest.Load() != old {
			failures = 0
		} else if err := s.replace(ctx, old); err == nil {
			failures = 0
		} else if failures++; failures == 1 && ctx.Err() == nil {
			log.Printf("conclave: cannot renew the session; continuing with the current one: %v", err)
		}
	}
}
