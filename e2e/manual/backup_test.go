package manual

import (
	"fmt"
	"syscall"

	"github.com/drover-io/drover/e2e/testbed"
)

const allServersLostSection = "disaster-recovery.md: Loss of all servers"

// workload records what a cluster runs and stores before a disaster.
type workload struct {
	worker *machine
	task   testbed.Process // on the worker
	token  string
}

func startWorkload(server, worker *machine) workload {
	server.sh("drover var put app/db password=before && drover job run web.nomad.hcl")
	token := server.sh("drover acl token create --name ci --policy viewer -t '{{.SecretID}}' 2>/dev/null")
	return workload{worker, worker.task(), token}
}

// task waits until the machine runs exactly one process of the job web, and returns it.
func (m *machine) task() testbed.Process {
	m.lab.t.Helper()
	var found []testbed.Process
	m.lab.eventually("the task on "+m.Name, func() error {
		if found = testbed.Named(m.Processes(), "sleep"); len(found) != 1 {
			return fmt.Errorf("%d processes, want 1", len(found))
		}
		return nil
	})
	return found[0]
}

// survived checks that the members form a healthy cluster that still has the variable and the token, that the worker's
// task was never restarted, and that every member runs the job with the variable's value.
func (w workload) survived(members ...*machine) {
	l, server := members[0].lab, members[0]
	l.t.Helper()
	l.healthy(members...)
	if now := w.worker.task(); now.PID != w.task.PID || now.Start != w.task.Start {
		l.t.Errorf("the task on %s was restarted", w.worker.Name)
	}
	server.shows("drover var get --item password app/db", "^before$")
	server.shows("drover acl token self --token "+w.token, `\bci\b`)
	server.shows(`for id in $(drover ps -o name web); do echo 'echo $PASSWORD' | drover exec $id; done | xargs`,
		fmt.Sprintf(`\A(before ?){%d}$`, len(members)))
}

// stopAgent stops a foreground agent, as Ctrl-C does.
func (m *machine) stopAgent() {
	m.lab.t.Helper()
	m.lab.check(m.Signal(m.agent, syscall.SIGINT))
	_, err := m.wait(m.agent)
	m.lab.check(err)
}

// replace removes a dead server and joins a new machine with the same name, using the commands of s.
func replace(s section, server, dead *machine) *machine {
	l := server.lab
	l.t.Helper()
	l.values["<node>"] = dead.Name
	server.follow(s.blockOf(l.t, "drover node remove")...)
	fresh := l.bootAs(dead.Name)
	fresh.follow(s.blockOf(l.t, "drover join")...)
	return fresh
}

// quorumLost destroys the first server and stops the third, which returns with its old log after the recovery.
func quorumLost(l *lab, s section) {
	m := l.form(asService, 4)
	dead := m[0]
	survivor := m[1]
	late := m[2]
	worker := m[3]
	w := startWorkload(survivor, worker)
	survivor.refuses("drover operator recover", "nothing to recover")
	late.sh("systemctl stop drover")
	l.check(dead.Crash())
	l.values["10.0.0.1"] = survivor.IP.String()
	survivor.shows("drover operator recover --dry-run", `^Leader +=? *none`)

	// Root needs no token to connect to an address of the local machine, but needs one for any other address.
	survivor.sh("drover operator recover --address http://10.0.0.1:4646 --dry-run")
	survivor.sh("drover operator recover --address https://10.0.0.1:4646 --dry-run")
	worker.refuses("drover operator recover --address http://10.0.0.1:4646 --dry-run", "as root on")
	worker.refuses("drover operator recover --dry-run", "server")

	survivor.follow(s.blockOf(l.t, "drover operator recover")...)
	late.sh("systemctl start drover")
	late.follow(s.blockOf(l.t, "systemctl stop")...)
	survivor.shows("drover operator raft list-peers", `(?s)(\btrue\b.*){2}`)
	survivor.shows("drover node remove --dry-run "+dead.Name, dead.Name)
	fresh := replace(s, survivor, dead)
	w.survived(survivor, late, fresh, worker)
	survivor.follow(s.blockOf(l.t, "drover operator raft list-peers")...)
}

// backUp saves a snapshot and prints the recovery code, using the manual's commands.
func (m *machine) backUp() {
	s := readSection(m.lab.t, "cluster-snapshots.md: Save and restore")
	m.follow(s.find(m.lab.t, "drover operator snapshot save"), s.find(m.lab.t, "drover operator recovery-code"))
}

// joinLate adds a worker that is not in the snapshot.
func joinLate(server *machine) *machine {
	l := server.lab
	server.sh("drover invite --worker")
	late := l.boot()
	late.follow(readSection(l.t, asService).find(l.t, "drover join"))
	late.task()
	return late
}

// rejoin joins the worker from joinLate again. Its commands are the last block of s that stops an agent.
func rejoin(s section, server, late *machine) {
	l := server.lab
	server.sh("drover invite --worker")
	late.follow(s.lastBlockOf(l.t, "systemctl stop")...)
}

// restoreOnFormerServers restores a cluster in which one server's Raft log is corrupt, another's is deleted, and the
// third server is destroyed.
func restoreOnFormerServers(l *lab, s section) {
	m := l.form(asService, 4)
	other := m[0]
	first := m[1]
	dead := m[2]
	worker := m[3]
	w := startWorkload(first, worker)
	first.backUp()
	late := joinLate(first)
	first.refuses("drover up --restore backup.snap --service", "systemctl stop drover")
	l.check(dead.Crash())
	first.sh("systemctl stop drover; truncate -s 100 /var/lib/drover/raft/raft.db")
	other.sh("rm -r /var/lib/drover/raft")
	l.values["10.0.0.1"] = first.IP.String()

	first.follow(s.blockOf(l.t, "systemctl stop")...)
	other.follow(s.blockOf(l.t, "systemctl stop")...)
	first.follow(s.blockOf(l.t, "drover up")...)
	other.follow(s.blockOf(l.t, "systemctl start")...)
	fresh := replace(s, first, dead)
	rejoin(s, first, late)
	w.survived(first, other, fresh, worker, late)
	first.follow(s.blockOf(l.t, "drover operator raft list-peers")...)
}

// restoreOnNewMachines restores a cluster in which two servers are destroyed and the third has lost its data directory.
// The new server has the name of a dead server and an address that no worker knows.
func restoreOnNewMachines(l *lab, _ section) {
	s := readSection(l.t, allServersLostSection)
	m := l.form(asService, 4)
	wiped, worker := m[2], m[3]
	w := startWorkload(m[0], worker)
	m[0].backUp()
	firstID := m[0].sh("drover node status --self -t '{{.ID}}'")
	l.check(m[0].Crash())
	l.check(m[1].Crash())
	wiped.sh("systemctl stop drover; mv /var/lib/drover /var/lib/lost")
	first := l.bootAs(m[0].Name)
	m[0].copyTo(first, "backup.snap")
	l.values["10.0.0.1"] = first.IP.String()

	wiped.follow(s.blockOf(l.t, "systemctl stop")...)
	first.refuses("drover up --restore backup.snap --service", "--recovery-code is required")
	first.follow(s.blockOf(l.t, "drover up")...)
	first.sh("drover backup resume")
	l.values["<node>"] = firstID
	first.follow(s.blockOf(l.t, "drover node remove")...)
	fresh := replace(s, first, m[1])
	l.values["<node>"] = wiped.Name
	first.follow(s.blockOf(l.t, "drover node remove")...)
	wiped.follow(s.blockOf(l.t, "drover join")...)
	w.survived(first, fresh, wiped, worker)
	first.follow(s.blockOf(l.t, "drover operator raft list-peers")...)
}

// restoreInForeground restores a single server without --service. The server has a custom data directory.
func restoreInForeground(l *lab, _ section) {
	m := l.boot()
	m.sh("drover up --service --data-dir /var/lib/other --node-class ssd")
	m.sh("drover var put app/db password=before")
	m.backUp()
	m.sh("systemctl stop drover; rm -r /var/lib/other/raft")
	m.runAgent("drover up --restore backup.snap")
	m.shows("drover var get --item password app/db", "^before$")
	m.stopAgent()
	m.sh("test ! -e /var/lib/drover && systemctl start drover")
	l.healthy(m)
	m.shows("drover node list -t '{{.NodeClass}}'", `\Assd$`)
	m.shows("drover var get --item password app/db", "^before$")
}
