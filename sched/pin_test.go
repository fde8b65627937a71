package sched

import (
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"hash"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/state"
)

// `go test ./sched -pin` checks that a restructuring changes no decision. It hashes the plans, wake times, requeue
// entries and explanations of every test, with seeded histories, and compares them with pinFile. -rewrite records them.

const pinFile = "testdata/pinned/digests"

var (
	pin    = flag.Bool("pin", false, "compare all decisions with "+pinFile)
	pinLog = flag.String("pin.log", "", "also write the decisions into this `directory`")

	pinMutex   sync.Mutex
	pinDigests = map[string]hash.Hash{}
)

func TestMain(m *testing.M) {
	flag.Parse()
	if !*pin {
		os.Exit(m.Run())
	}

	for name, value := range map[string]string{
		"rapid.seed": "1", "rapid.checks": "150", "test.skip": "^Test(Rebalance|Launches|NoSlot|Room|Newest|Mass)",
	} {
		if err := flag.Set(name, value); err != nil {
			panic(err)
		}
	}
	if status := m.Run(); status != 0 || !comparePins() {
		os.Exit(1)
	}
}

// comparePins reports whether the tests that ran have their recorded digests.
func comparePins() (same bool) {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(pinDigests)) {
		lines = append(lines, fmt.Sprintf("%x %s", pinDigests[name].Sum(nil)[:8], name))
	}
	if *rewrite {
		return os.WriteFile(pinFile, []byte(strings.Join(lines, "\n")+"\n"), 0o644) == nil
	}

	data, err := os.ReadFile(pinFile)
	if err != nil {
		panic(err)
	}
	recorded := strings.Split(string(data), "\n")
	changed := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(recorded, line) })
	fmt.Printf("%d of %d digests differ\n%s\n", len(changed), len(lines), strings.Join(changed, "\n"))
	return len(changed) == 0
}

// reconcile is Reconcile on the world's state. It records the result.
func (w *world) reconcile() ([]state.Command, Cursor, int64) {
	cmds, next, wake := Reconcile(w.snap(), w.cur, w.now)
	if !*pin || w.editStop != nil { // stories repeat with edited stops, in no fixed order
		return cmds, next, wake
	}

	w.record("pass", w.now, cmds, wake)
	next.requeue.entries.Scan(func(e keyedEntry) bool {
		awaited := slices.Compact(slices.SortedFunc(slices.Values(e.awaited), compareKeys))
		w.record("requeue", e.key, e.pending, e.rolling, e.minHealthy, e.due, e.system, awaited)
		for _, b := range e.unplaced {
			w.record("demand", b.spec.group.Name, b.spec.job.Version, b.nodes)
		}
		return true
	})
	if len(cmds) > 0 {
		for j := range w.snap().Jobs() {
			w.record("explain", Explain(w.snap(), j.Namespace, j.ID, w.now))
		}
	}
	return cmds, next, wake
}

func (w *world) record(values ...any) {
	pinMutex.Lock()
	defer pinMutex.Unlock()

	name := w.t.Name()
	if pinDigests[name] == nil {
		pinDigests[name] = sha256.New()
	}
	var out io.Writer = pinDigests[name]
	if *pinLog != "" {
		path := filepath.Join(*pinLog, strings.ReplaceAll(name, "/", "_"))
		file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			w.t.Fatal(err)
		}
		defer file.Close()
		out = io.MultiWriter(out, file)
	}
	if err := json.NewEncoder(out).Encode(values); err != nil {
		w.t.Fatal(err)
	}
}
