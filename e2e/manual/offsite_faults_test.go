package manual

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// ledgerMB is enough data for several pack files.
const ledgerMB = 40

// pruneTimeout covers the scheduled backups that precede pruning.
const pruneTimeout = 4 * time.Minute

// backupFaults has three servers, and a worker with the volume ledger.
type backupFaults struct {
	*lab
	bucket        bucket
	members       []*machine
	admin, worker *machine
}

func newBackupFaults(l *lab) backupFaults {
	b := startBucket(l, "--bwlimit 8M") // leaves time to interrupt a restore
	m := b.bootAll("n1", "n2", "n3", "n4")
	l.formWith(m)
	m[0].sh("drover volume create ledger --node n4 --capacity 200MiB")
	fillLedger(m[0], ledgerMB)
	m[0].follow(readSection(l.t, backupSetUp)...)
	return backupFaults{lab: l, bucket: b, members: m, admin: m[0], worker: m[3]}
}

// killTransfers kills restic, the volume's node and the leader, each during a backup and during a restore.
func killTransfers(l *lab, _ section) {
	f := newBackupFaults(l)
	f.admin.sh("drover backup configure --upload-limit 8MiB")
	for _, victim := range []string{"restic", "node", "leader"} {
		fillLedger(f.admin, ledgerMB)
		f.interrupt("drover backup create", "backup", victim)
		f.admin.sh("drover backup create")

		f.admin.sh("tar -c pg.nomad.hcl | drover volume import -y ledger")
		f.interrupt("drover backup restore --volume ledger", "restore", victim)
		hasReport(f.admin, "ledger")
		l.healthy(f.members...)
	}
	f.admin.sh("drover backup verify")
}

// interrupt runs a command, and kills the victim when restic has read a part of the volume.
func (f backupFaults) interrupt(script, verb, victim string) {
	crashes := map[string]*machine{"node": f.worker, "leader": f.leader()}[victim]
	offset := len(f.admin.output("interrupted.log", 0))
	command := f.admin.start("interrupted.log", "exec "+script)
	f.kill(crashes, f.awaitRestic(f.worker, verb, hasRead(ledgerMB/2)))

	code, err := f.admin.wait(command)
	f.check(err)
	f.t.Logf("killed %s during a %s; exit code %d:\n%s", victim, verb, code, f.admin.output("interrupted.log", offset))
}

// hasRead returns a function that reports whether a process has read some megabytes from files and sockets.
func hasRead(megabytes int) func(pid int) bool {
	return func(pid int) bool {
		var read int
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid)) // empty if it has exited
		_, err := fmt.Sscanf(string(text), "rchar: %d", &read)
		return err == nil && read > megabytes<<20
	}
}

// killPruning kills restic and the leader while they rewrite the packs of a volume.
func killPruning(l *lab, _ section) {
	f := newBackupFaults(l)
	repacking := hasRead(2) // far more than the index and the trees
	ledger, err := filepath.Glob(f.bucket.path("volumes/*"))
	l.check(err)

	// Only a scheduled backup expires at once. This one has data that no other has.
	leader := f.leader()
	fillLedger(f.admin, ledgerMB)
	f.admin.sh("drover backup configure --every 1m --keep-hourly 1 --keep-daily 0 --keep-monthly 0")
	f.admin.shows("drover backup list -t '{{.Manual}}'", "false")

	// The next backup needs a part of each pack, so pruning must download and rewrite them.
	f.admin.sh(`split -b 10M report.txt part- && head -qc 7M part-* >report.txt &&
		tar -c report.txt | drover volume import -y ledger`)

	f.kill(nil, f.awaitRestic(leader, "prune", repacking))
	f.admin.shows("! drover health", "expired backups")
	f.admin.sh("drover backup restore --volume ledger --as copy && drover volume update --backup=false copy")
	hasReport(f.admin, "copy")

	f.kill(leader, f.awaitRestic(leader, "prune", repacking))
	f.admin.sh("drover backup verify")
	_, err = waitfor.Poll(l.t.Context(), pruneTimeout, time.Second, func(context.Context) error {
		if mb := f.bucket.sizeOf(ledger[0]) >> 20; mb >= 2*ledgerMB { // the manual backup and all of the expired one
			return fmt.Errorf("the repository has %d MB", mb)
		}
		return nil
	})
	l.check(err)
	f.admin.sh("drover backup verify && drover backup restore --volume ledger")
	hasReport(f.admin, "ledger")
	l.healthy(f.members...)
}

// leader returns the leader, after making sure that it is not the machine that runs the commands.
func (f backupFaults) leader() (found *machine) {
	f.eventually("another leader", func() error {
		addr := f.admin.shows("drover operator api /v1/status/leader", ":4647")
		for _, found = range f.members[1:] {
			if strings.Contains(addr, found.IP.String()+":") {
				return nil
			}
		}
		_, err := f.admin.try("drover operator raft transfer-leadership")
		return errors.Join(errors.New("the leader is "+addr), err)
	})
	return found
}

// awaitRestic returns the PID of a machine's `restic VERB` once it has reached a point.
func (f backupFaults) awaitRestic(m *machine, verb string, reached func(pid int) bool) (pid int) {
	f.t.Helper()
	_, err := waitfor.Poll(f.t.Context(), pruneTimeout, 200*time.Millisecond, func(ctx context.Context) error {
		for _, p := range testbed.Named(m.Processes(), "restic") {
			if !slices.Contains(p.Args, verb) {
				continue
			}
			pid = p.PID
			_, err := waitfor.Poll(ctx, 500*time.Millisecond, 5*time.Millisecond, func(context.Context) error {
				if !reached(pid) {
					return fmt.Errorf("restic %s has not made enough progress", verb)
				}
				return nil
			})
			return err
		}
		return fmt.Errorf("%s does not run restic %s", m.Name, verb)
	})
	f.check(err)
	return pid
}

// kill crashes a machine and starts it again. If m is nil, it kills only restic.
func (f backupFaults) kill(m *machine, restic int) {
	if m == nil {
		f.check(syscall.Kill(restic, syscall.SIGKILL))
		return
	}

	f.check(m.Crash())
	f.admin.shows("drover node status "+m.Name+" -t '{{.Status}}'", "down|disconnected")
	m.powerOn()
	m.sh("systemctl start drover")
	f.admin.shows("drover node status "+m.Name+" -t '{{.Status}}'", "ready")
}

// restoreDamagedImage loses the only node with an image while the image's backup is damaged, and then repairs that.
func restoreDamagedImage(l *lab, _ section) {
	b := startBucket(l, "")
	m := b.bootAll("n1", "n2", "n3")
	l.formWith(m)
	admin := m[0]
	saveImage(admin)
	admin.sh("drover image import app.tar --node n3 --copies 1")
	admin.follow(readSection(l.t, backupSetUp)...)

	b.sh(`pack=$(ls -S objects/bucket/prod/cluster/data/*/* | sed -n 1p) && cp $pack intact &&
		printf damage | dd of=$pack bs=1 seek=1000000 conv=notrunc`)
	destroy(m[2:])
	admin.sh("drover deploy --detach --name app app:1")
	l.t.Log(admin.shows("! drover health", "cannot restore an imported image"))
	admin.shows("drover ps app -t '{{.ClientStatus}}'", "pending")

	b.sh("cp intact $pack")
	admin.shows("drover alloc logs app", "listens on")
	admin.shows("! { drover health || true; } | grep 'imported image'", "")
}
