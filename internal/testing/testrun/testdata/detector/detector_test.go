// Package detector has a test for each way in which the race detector can leave one out.
package detector

import (
	"fmt"
	"os"
	"testing"
)

func TestMain(m *testing.M) { os.Exit(m.Run()) }

// record appends a test's name and the kind of build to $SAMPLE_LOG.
func record(name string) {
	f, err := os.OpenFile(os.Getenv("SAMPLE_LOG"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err)
	}
	defer f.Close()
	fmt.Fprintln(f, name, build)
}

func TestOrdinary(t *testing.T) { record(t.Name()) }

func TestFailsWithDetector(t *testing.T) {
	record(t.Name())
	if build == "race" {
		t.Error("a data race")
	}
}

// The runner skips this name.
func TestKilledAnywhere(t *testing.T) { record(t.Name()) }

func TestSkipsItself(t *testing.T) {
	if build == "race" {
		t.Skip("not with the detector")
	}
	record(t.Name())
}

func TestSkipsASubtest(t *testing.T) { t.Run("part", TestSkipsItself) }

func TestAlwaysSkips(t *testing.T) { t.Skip("never runs") }
