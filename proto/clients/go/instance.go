package conclave

import (
	"fmt"
	"math"
	"os"
	"regexp"
)

const maxHostChars = 253

var invalidHostChar = regexp.MustCompile(`[^A-Za-z0-9._-]`)

// newUserAgent returns the product and instance/HOST:PID:RANDOM, by which the cluster tells consumers of a secret apart.
func newUserAgent() string {
	host, _ := os.Hostname()
	if host = invalidHostChar.ReplaceAllString(host, "_"); host == "" {
		host = "unknown"
	}
	return fmt.Sprintf("conclave-go instance/%.*s:%d:%016x", maxHostChars, host, os.Getpid(), randomBelow(math.MaxInt64))
}

// watchingKey marks the context of a read of a secret for which a watch reports the version that the client holds.
type watchingKey struct{}
