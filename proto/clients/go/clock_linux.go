package conclave

import (
	"syscall"
	"time"
	"unsafe"
)

const clockBoottime = 7

// bootClock reads a clock that cannot be set, and that keeps running while the machine is suspended. Its results are
// comparable only with each other.
func bootClock() time.Time {
	var now syscall.Timespec
	_, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&now)), 0)
	if errno != 0 {
		// A sandbox may forbid the call. Values must still expire there.
		return time.Now()
	}
	return time.Unix(now.Unix())
}
