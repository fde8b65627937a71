package simtime

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// gracePeriod is the virtual time that the goroutines of a failed test get to exit after its cleanup functions ran.
const gracePeriod = time.Minute

// Test runs f in a synctest bubble. Where synctest.Test panics and so aborts the test binary, Test fails only t: when f
// panics, when the bubble deadlocks, and when goroutines remain after f and its cleanup functions have returned.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	var id string
	defer func() {
		switch p := recover(); {
		case p == nil:
		case strings.HasPrefix(fmt.Sprint(p), "deadlock:"): // the type of this error is not exported
			t.Fatalf("%v\n\n%s", p, stacks(id))
		default:
			panic(p)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		id = bubbleID(string(debug.Stack()))
		t.Cleanup(func() {
			// A test that stopped early has not waited for its goroutines. They may still report errors, which panics
			// once the test has completed.
			if t.Failed() {
				time.Sleep(gracePeriod)
			}
		})
		defer func() {
			if p := recover(); p != nil {
				t.Errorf("panic: %v\n\n%s", p, debug.Stack())
			}
		}()
		f(t)
	})
}

var bubbleHeader = regexp.MustCompile(`^goroutine .*synctest bubble (\d+)`)

// bubbleID returns the bubble named in a goroutine's stack trace, or "" if there is none.
func bubbleID(stack string) string {
	if m := bubbleHeader.FindStringSubmatch(stack); m != nil {
		return m[1]
	}
	return ""
}

// stacks returns the stack traces of the goroutines in a bubble.
func stacks(id string) string {
	buf := make([]byte, 64<<20)
	var found []string
	for stack := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		if bubbleID(stack) == id {
			found = append(found, stack)
		}
	}
	return strings.Join(found, "\n\n")
}
