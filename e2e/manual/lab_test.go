package manual

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// waitTimeout limits every command and every wait. It allows for a busy machine.
const waitTimeout = 2 * time.Minute

// lab holds the machines of one test and the values that earlier commands have printed.
type lab struct {
	t        *testing.T
	dir      string
	wire     *testbed.Bridge
	machines []*machine
	values   map[string]string // placeholder values
	executed map[command]bool
}

// machine is a testbed machine with a private host name, /etc, /var/lib, /usr/local/bin and home directory, so that
// commands need no flags. Dir is mounted as its /var/lib.
type machine struct {
	*testbed.Machine
	lab   *lab
	agent int // PID of the foreground agent
}

// setUp runs in the machine's mount namespace, with its disk and its name as arguments.
const setUp = `set -e
cd "$1"
mkdir -p bin backups home /run/systemd/system
if [ ! -d etc ]; then
  cp -a /etc/. etc
  rm -rf etc/drover.d etc/drover-nodes etc/systemd/system/drover*
fi
mount --bind etc /etc
mount --bind bin /usr/local/bin
mount --bind . /var/lib
[ ! -d /var/backups ] || mount --bind backups /var/backups
mount -t tmpfs tmpfs /dev/shm
echo "$2" >/proc/sys/kernel/hostname`

func newLab(t *testing.T) *lab {
	t.Helper()
	tier.Slow(t, "starts a real cluster")
	if !testbed.Inside() || testbed.OuterUID() != 0 {
		need.Missing(t, fmt.Sprint("root and namespaces: ", env.refusal))
	}
	dir, err := os.MkdirTemp("", "drover-manual-")
	if err != nil {
		t.Fatal(err)
	}
	wire, err := testbed.NewBridge()
	if err != nil {
		t.Fatal(errors.Join(err, os.Remove(dir)))
	}
	l := &lab{t: t, dir: dir, wire: wire, values: map[string]string{}, executed: map[command]bool{}}
	t.Cleanup(func() {
		if err := errors.Join(wire.Close(), testbed.RemoveTraces(dir)); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			l.showLogs(t)
		}
		if t.Failed() && os.Getenv("KEEP") == "1" {
			t.Log("the disks are kept in", dir)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return l
}

// boot starts a new machine. The first is n1.
func (l *lab) boot() *machine {
	l.t.Helper()
	return l.bootAs(fmt.Sprintf("n%d", len(l.machines)+1))
}

// bootAs starts a new machine with the given host name, which may be that of an earlier machine.
func (l *lab) bootAs(name string, prepare ...func(*testbed.Machine) error) *machine {
	l.t.Helper()
	number := len(l.machines) + 1
	m, err := l.wire.NewMachine(name, filepath.Join(l.dir, fmt.Sprint(number)), false)
	l.check(err)
	for _, change := range prepare {
		l.check(change(m))
	}
	l.values[fmt.Sprintf("10.0.0.%d", number)] = m.IP.String()
	l.machines = append(l.machines, &machine{Machine: m, lab: l})
	l.machines[number-1].powerOn()
	l.machines[number-1].newSession()
	return l.machines[number-1]
}

// powerOn boots a machine, without starting its agent.
func (m *machine) powerOn() {
	m.lab.t.Helper()
	m.lab.check(m.Boot())
	_, err := m.Run(m.lab.t.Context(), "/bin/sh", "-c", setUp, "sh", m.Dir, m.Name)
	m.lab.check(err)
}

// The sections that describe how to create a cluster.
const (
	inForeground = "install.md: Without systemd"
	asService    = "tutorial.md: Create the cluster"
)

// form creates a cluster of n machines with the commands of the named section. The first three are servers.
func (l *lab) form(sectionName string, n int) []*machine {
	l.t.Helper()
	s := readSection(l.t, sectionName)
	l.boot().follow(s.find(l.t, "drover up"))
	for range n - 1 {
		l.boot().follow(s.find(l.t, "drover join"))
	}
	l.healthy(l.machines...)
	return slices.Clone(l.machines)
}

// healthy waits until exactly these machines are ready nodes, three servers vote and `drover health` finds no problem.
// The first must be a server.
func (l *lab) healthy(members ...*machine) {
	l.t.Helper()
	names := map[string]bool{}
	for _, m := range members {
		names[m.Name] = true
	}
	members[0].shows(`drover node list -t '{{if eq .Status "ready"}}{{.Name}}{{end}}' | sort | xargs`,
		"^"+strings.Join(slices.Sorted(maps.Keys(names)), " ")+"$")
	members[0].voters(min(len(members), 3))
	members[0].shows("drover health", "")
}

// voters waits until the Raft configuration has n servers, and all of them vote.
func (m *machine) voters(n int) {
	m.lab.t.Helper()
	m.shows(`drover operator raft list-peers --json | grep -o '"Voter": *[a-z]*' | xargs`,
		fmt.Sprintf(`\A(Voter: true ?){%d}$`, n))
}

// shows retries a script until it succeeds with output that matches pattern, and returns the output.
func (m *machine) shows(script, pattern string) string {
	m.lab.t.Helper()
	var out string
	m.lab.eventually(m.Name+": "+script, func() (err error) {
		if out, err = m.try(script); err == nil && !regexp.MustCompile("(?m)"+pattern).MatchString(out) {
			err = fmt.Errorf("the output does not match %q:\n%s", pattern, out)
		}
		return err
	})
	return strings.TrimSpace(out)
}

func (l *lab) eventually(description string, check func() error) {
	l.t.Helper()
	if _, err := waitfor.Eventually(l.t.Context(), waitTimeout, 250*time.Millisecond, func(context.Context) error {
		return check()
	}); err != nil {
		l.t.Fatalf("%s: %v", description, err)
	}
}

func (l *lab) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// copyTo copies a file of the home directory to another machine. The source may be off.
func (m *machine) copyTo(to *machine, name string) {
	m.lab.t.Helper()
	data, err := os.ReadFile(filepath.Join(m.Dir, "home", name))
	m.lab.check(err)
	m.lab.check(os.WriteFile(filepath.Join(to.Dir, "home", name), data, 0o600))
}

// resolve adds an /etc/hosts entry that resolves name to another machine.
func (m *machine) resolve(name string, to *machine) {
	m.lab.t.Helper()
	m.sh(fmt.Sprintf("echo %s %s >>/etc/hosts", to.IP, name))
}

func (l *lab) showLogs(t *testing.T) {
	for _, m := range l.machines {
		text, _ := os.ReadFile(filepath.Join(m.Dir, filepath.Base(agentLog))) // missing if no agent ever ran
		lines := regexp.MustCompile(`(?m)^.*(\[WARN\]|\[ERROR\]|^Error).*$`).FindAllString(string(text), -1)
		t.Logf("last warnings of %s (%s):\n%s", m.Name, m.IP, strings.Join(lines[max(0, len(lines)-8):], "\n"))
	}
}
