//go:build !linux

package conclave

import "time"

// bootClock falls back to Go's monotonic clock, which on some systems stops while the machine is suspended.
func bootClock() time.Time {
	return time.Now()
}
