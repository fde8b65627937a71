package simtime

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const failEnv = "SIMTIME_FAIL"

func pollForever() {
	for {
		time.Sleep(time.Second)
	}
}

var failures = []struct {
	name string
	f    func(*testing.T)
	want []string
}{
	{"fatal", func(t *testing.T) {
		t.Cleanup(func() { t.Log("cleaned up") })
		go pollForever()
		t.Fatal("wrong result")
	}, []string{"wrong result", "cleaned up", "blocked goroutines remain", "pollForever"}},
	{"leak", func(*testing.T) { go pollForever() }, []string{"blocked goroutines remain", "pollForever"}},
	{"deadlock", func(t *testing.T) {
		t.Log("before the deadlock")
		select {}
	}, []string{"before the deadlock", "all goroutines in bubble are blocked"}},
	{"panic", func(t *testing.T) {
		t.Cleanup(func() { t.Log("cleaned up") })
		panic("no leader")
	}, []string{"panic: no leader", "cleaned up"}},
	{"late", func(t *testing.T) {
		go func() {
			<-t.Context().Done()
			time.Sleep(time.Second)
			t.Error("request canceled")
		}()
		t.Fatal("wrong result")
	}, []string{"wrong result", "request canceled"}},
}

// TestFailureIsIsolated runs each kind of failure in a child process, followed by a test that must still run and pass.
func TestFailureIsIsolated(t *testing.T) {
	for _, tc := range failures {
		t.Run(tc.name, func(t *testing.T) {
			if os.Getenv(failEnv) != "" {
				t.Run("failing", func(t *testing.T) { Test(t, tc.f) })
				t.Run("next", func(t *testing.T) { Test(t, func(*testing.T) { time.Sleep(time.Hour) }) })
				return
			}
			cmd := exec.Command(os.Args[0], "-test.v", "-test.run=^TestFailureIsIsolated$/^"+tc.name+"$")
			cmd.Env = append(os.Environ(), failEnv+"=1")
			out, err := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() != 1 {
				t.Errorf("child process: got %v, want exit code 1:\n%s", err, out)
			}
			for _, want := range append(tc.want, "--- FAIL: "+t.Name()+"/failing", "--- PASS: "+t.Name()+"/next") {
				if !strings.Contains(string(out), want) {
					t.Errorf("%q is missing in:\n%s", want, out)
				}
			}
		})
	}
}
