package manual

import (
	"fmt"
	"os"
	"strings"
)

// restartInForeground checks that `drover up` restarts the agent of a server and of a worker.
func restartInForeground(l *lab, s section) {
	m := l.form(inForeground, 4)
	w := startWorkload(m[0], m[3])
	for _, member := range []*machine{m[1], m[3]} {
		member.stopAgent()
		member.follow(s.find(l.t, "drover up"))
	}
	w.survived(m...)
}

// install checks what install.md states about configuration and upgrades, and then uninstalls the worker.
func install(l *lab, s section) {
	m := l.form(asService, 4)
	worker := m[3]
	w := startWorkload(m[0], worker)
	worker.sh(`echo 'client { meta = { rack = "r7" } }' >/etc/drover.d/rack.hcl`)
	worker.sh("drover config validate /etc/drover.d && systemctl reload drover")
	m[0].shows("drover node status --json n4", `"rack": ?"r7"`)
	m[0].sh(`echo 'log_level = "debug"' >/etc/drover.d/log.hcl && systemctl reload drover`)
	m[0].shows("grep 'configuration changed' "+agentLog, "log_level")
	m[0].sh("! grep 'require an agent restart' " + agentLog)
	before := worker.sh("cat " + pidFile)
	worker.sh("cp " + env.bin + "/drover . && ./drover up --service")
	if worker.sh("cat "+pidFile) == before {
		l.t.Error("the upgrade did not restart the agent")
	}
	w.survived(m...)

	l.values["<node>"] = worker.Name
	worker.follow(section(s.blockOf(l.t, "drover uninstall")).runnable()...)
	worker.sh("test -d /var/lib/drover && " + env.bin + "/drover uninstall --delete-data --yes")
	for _, path := range []string{"/var/lib/drover", "/etc/drover.d", "/usr/local/bin/drover", unitFile} {
		if _, err := os.Stat(worker.Path(path)); !os.IsNotExist(err) {
			l.t.Errorf("%s is left (%v)", path, err)
		}
	}
	l.eventually("no process is left", func() error {
		for _, p := range worker.Processes() {
			if p.PID != worker.InitPID() {
				return fmt.Errorf("%v is running", p.Args)
			}
		}
		return nil
	})
	l.healthy(m[:3]...)
}

// joinAs joins a new machine with the most recently printed invitation.
func (l *lab) joinAs(name string) *machine {
	l.t.Helper()
	m := l.bootAs(name)
	m.follow(readSection(l.t, inForeground).find(l.t, "drover join"))
	return m
}

func replaceServer(l *lab, s section) {
	m := l.form(asService, 3)
	l.check(m[2].Crash())
	m[0].shows("drover node status n3 -t '{{.Status}}'", "down|disconnected")
	l.healthy(m[0], m[1], replace(s, m[0], m[2]))
}

// removeMachine removes a live worker with each command of the section. A new worker joins before each removal.
func removeMachine(l *lab, s section) {
	m := l.form(inForeground, 3)
	var worker *machine
	for _, c := range s {
		if worker == nil {
			m[0].sh("drover invite --worker")
			worker = l.joinAs("n4")
			l.healthy(m[0], m[1], m[2], worker)
		}
		m[0].follow(c)
		if strings.Contains(c.code(), "--dry-run") {
			l.healthy(m[0], m[1], m[2], worker)
			continue
		}
		if code, err := worker.wait(worker.agent); code != 0 || err != nil {
			l.t.Errorf("%s: the agent's exit code is %d (%v), want 0", c.code(), code, err)
		}
		l.healthy(m...)
		worker = nil
	}
}

// manageNodes drains n1, and declares a dead worker lost.
func manageNodes(l *lab, s section) {
	m := l.form(inForeground, 4)
	m[0].sh("drover job init && drover job run --detach -var count=4 hello.nomad.hcl")
	m[0].shows(helloRunning, "^4$")
	l.values["<node>"] = m[3].Name
	for _, c := range s {
		if strings.Contains(c.code(), "<node>") {
			l.check(m[3].Crash())
			m[0].shows("drover node status n4 -t '{{.Status}}'", "down|disconnected")
		}
		m[0].follow(c)
		if strings.Contains(c.code(), "drain --detach") {
			m[0].shows(`drover ps hello -t '{{.NodeName}}' | xargs`, `\A(n[234] ?){4}$`)
		}
	}
	m[0].shows(`drover ps hello -t '{{if eq .ClientStatus "running"}}{{.NodeName}}{{end}}' | xargs`, `\A(n[123] ?){4}$`)
}

// failoverVolume checks that a manual failover asks first, states its loss, and keeps the replicated data.
func failoverVolume(l *lab, s section) {
	m := l.form(inForeground, 4)
	m[0].sh("drover volume create billing --node n4 --capacity 100MiB --replicas 1 --replication-interval 1s")
	m[0].sh("tar -c pg.nomad.hcl | drover volume import -y billing && drover volume snapshot billing imported")
	m[0].shows("drover volume snapshot list billing", `^imported .* n4, n\d$`)
	l.check(m[3].Crash())
	m[0].shows("drover node status n4 -t '{{.Status}}'", "down")
	m[0].shows("echo n | drover volume failover billing 2>&1 || true", `(?s)asynchronous.*loses at most.*canceled`)
	m[0].follow(s...)
	m[0].shows("drover volume status billing", `^At most \w+ of writes were lost`)
	m[0].sh("drover volume export billing | tar -xO pg.nomad.hcl | cmp - pg.nomad.hcl")
}

// releaseVolumes checks that an allocation on a dead node claims its volume until the node is declared lost.
func releaseVolumes(l *lab, s section) {
	m := l.form(inForeground, 4)
	m[0].sh("drover volume create pg --node n4 && drover job run pg.nomad.hcl")
	l.check(m[3].Crash())
	m[0].shows("drover node status n4 -t '{{.Status}}'", "down")
	m[0].sh("drover job stop --purge pg")
	m[0].shows("drover volume status pg", `\blost\b`)
	l.values["<node>"] = m[3].Name
	m[0].follow(s...)
	m[0].shows("drover volume status pg | grep -cw lost || true", "^0$")
	m[0].sh("drover volume delete --force pg")
}

// secureNodes revokes a worker and rotates the cluster's keys, and checks that the other members are not affected.
func secureNodes(l *lab, s section) {
	const caStatus = "drover operator ca status --json"
	m := l.form(inForeground, 5)
	w := startWorkload(m[0], m[3])
	before := m[0].sh(caStatus)
	l.values["<node>"] = m[4].Name
	for _, c := range s {
		m[0].follow(c)
		if strings.Contains(c.code(), "invite --pool") {
			gpu := l.joinAs("gpu1")
			m[0].shows("drover node status "+gpu.Name+" -t '{{.NodePool}}'", "^gpu$")
			m[0].sh("drover node remove " + gpu.Name)
		}
	}
	if m[0].sh(caStatus) == before {
		l.t.Error("the certificate authority is the same as before")
	}
	w.survived(m[:4]...)
}

// importImages imports and runs an image, and checks that `drover exec` reports its missing shell.
func importImages(l *lab, s section) {
	m := l.form(inForeground, 3)
	saveImage(m[0])
	m[0].follow(s.find(l.t, "drover image import app.tar --name"))
	m[0].sh("drover job run app.nomad.hcl")
	m[0].shows("drover logs app", "hello version")
	m[0].refuses("drover exec app", "no shell found in the task")
	m[0].refuses("drover image remove team/app:1", "app")
	m[0].sh("drover job delete app")
	m[0].follow(s.runnable()...)
}
