package soak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// backupLength is about how long a backup takes.
const backupLength = 2 * time.Second

// backups is the model of off-site backups. Only a cluster with a Kernel takes them, because they need restic.
type backups struct {
	enabled   bool
	disturbed bool            // there has been a fault since the cluster last converged
	compared  bool            // cancelAndCompare has run
	requested chan error      // has the result of the backup that startBackup has requested; nil if there is none
	partial   map[string]bool // by the ID of each backup that has been checked
	variables []entry         // the paths of variables that never change
}

// scheduleBackups sets the location and the interval.
func (m *model) scheduleBackups(ctx context.Context, every time.Duration) error {
	m.log("backup configure --every %s", every)
	req := &api.BackupSettingsRequest{Location: m.kernel.BackupLocation(), Every: &every}
	return errOf(m.cluster.API(m.nextNode()).ConfigureBackups(ctx, req))
}

func (m *model) enableBackups(ctx context.Context) error {
	if m.kernel == nil {
		return nil
	}
	m.backups = backups{enabled: true, partial: map[string]bool{}}
	return m.scheduleBackups(ctx, api.MinBackupInterval)
}

// startBackup requests a backup in the background, timed so that one of the planned faults interrupts it.
func (m *model) startBackup(ctx context.Context, faults []plannedFault) error {
	b := &m.backups
	if !b.enabled {
		return nil
	}

	path := fmt.Sprint("backups/", len(b.variables))
	putCtx, cancel := context.WithTimeout(ctx, m.ConvergeTimeout)
	defer cancel()
	if err := m.putVariable(putCtx, api.DefaultNamespace, path); err != nil {
		return err
	}
	b.variables = append(b.variables, entry{name: path, acked: time.Now()})

	r := rand.New(rand.NewPCG(m.Seed, uint64(m.nextID())))
	delay := upTo(r, faultWindow)
	if len(faults) > 0 {
		delay = max(0, pick(r, faults).from-upTo(r, backupLength))
	}
	node, result := m.nextNode(), make(chan error, 1)
	c := m.cluster.API(node)
	m.log("backup create at %s in %s", m.nodes[node].name, delay.Round(time.Millisecond))

	b.requested = result
	go func() { // ends with the request, or with ctx
		result <- errs.First(pause.For(ctx, delay), errOf(c.CreateBackup(ctx, nil)))
	}()
	return nil
}

// explains reports whether a recent fault can have caused a problem. None may damage the stored data.
func (b *backups) explains(p state.Problem) bool {
	incomplete := p.Kind == state.ProblemBackup && (p.Subject.ID == "partial" || p.Subject.ID == "overdue")
	return b.disturbed && (incomplete || p.Condition == state.ConditionBackupFailing)
}

func concernsBackups(p state.Problem) bool {
	return p.Kind == state.ProblemBackup || p.Condition == state.ConditionBackupFailing
}

// backupsRecover checks I40 in a cluster that has converged.
func (m *model) backupsRecover(ctx context.Context) error {
	b := &m.backups
	if !b.enabled {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, m.ConvergeTimeout)
	defer cancel()

	failure := b.wait(ctx)
	if failure != nil {
		m.log("backup create failed: %v", failure)
		if !b.disturbed || ctx.Err() != nil {
			return fmt.Errorf("no fault explains that a backup failed: %w", failure)
		}
	}
	if b.disturbed {
		if err := m.repeatBackup(ctx, failure != nil); err != nil {
			return fmt.Errorf("take a backup after the faults: %w", err)
		}
	}
	if !b.compared { // only once, because it reads all stored data
		b.compared = true
		if err := m.cancelAndCompare(ctx); err != nil {
			return err
		}
	}
	if _, err := m.checkBackups(ctx); err != nil {
		return err
	}

	b.disturbed = false
	return m.eventually(ctx, func() error { return healthIsOK(ctx, m, nil) })
}

// cancelAndCompare cancels a backup unless it finishes first, and checks that the next one equals its snapshots.
func (m *model) cancelAndCompare(ctx context.Context) error {
	m.log("backup create, backup cancel, backup verify --compare")
	c := m.cluster.API(m.nextNode())

	var canceled bool
	_, err := c.CreateBackup(ctx, func(api.BackupProgress) {
		canceled = canceled || errOf(c.CancelBackup(ctx)) == nil
	})
	if err != nil && !canceled {
		return err
	}

	v, err := c.CompareBackup(ctx, nil)
	if err == nil && len(v.Errors) > 0 {
		return fmt.Errorf("the comparison has failed: %+v", v.Errors)
	}
	return err
}

// wait returns the result of startBackup's request, once.
func (b *backups) wait(ctx context.Context) error {
	if b.requested == nil {
		return nil
	}

	select {
	case err := <-b.requested:
		b.requested = nil
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// repeatBackup takes a backup, which must be complete, unless the last one has overcome the faults.
func (m *model) repeatBackup(ctx context.Context, failed bool) error {
	c := m.cluster.API(m.nextNode())
	s, _, err := c.BackupStatus(ctx, allNamespaces())
	if err != nil {
		return err
	}
	if !failed && s.Progress == nil && s.Error == "" && s.Last == s.Complete {
		return nil
	}

	m.log("backup create")
	b, err := c.CreateBackup(ctx, nil)
	if err == nil && b.Partial {
		return fmt.Errorf("backup %s is partial: %q", b.ID, unsaved(b))
	}
	return err
}

func unsaved(b *api.Backup) (reasons []string) {
	for _, v := range b.Volumes {
		if v.Partial() {
			reasons = append(reasons, v.Namespace+"/"+v.Name+": "+cmp.Or(v.Error, v.Inconsistent))
		}
	}
	return reasons
}

// checkBackups checks the new backups, and returns the last complete one.
func (m *model) checkBackups(ctx context.Context) (last *api.Backup, _ error) {
	var all []api.Backup
	if err := m.call(ctx, func(ctx context.Context, c *api.Client) (err error) {
		all, _, err = c.Backups(ctx, allNamespaces())
		return err
	}); err != nil {
		return nil, err
	}

	for _, b := range all {
		if !b.Partial {
			last = &b
		}
		if _, checked := m.backups.partial[b.ID]; checked {
			continue
		}

		m.backups.partial[b.ID] = b.Partial
		m.log("backup %s (manual: %t) took %s; not saved: %q", b.ID, b.Manual,
			time.Duration(b.Finished-b.Time).Round(time.Second), unsaved(&b))
		if err := m.checkBackup(&b); err != nil {
			return nil, fmt.Errorf("backup %s: %w", b.ID, err)
		}
	}
	if last == nil {
		return nil, errors.New("no backup is complete")
	}
	return last, nil
}

// checkBackup checks what can be seen of a backup without restoring it.
func (m *model) checkBackup(b *api.Backup) error {
	if b.Partial && !m.backups.disturbed {
		return fmt.Errorf("no fault explains that it is partial: %q", unsaved(b))
	}

	minBytes := map[string]int64{volumeName: 0, ledgerVolume: 0, ledgerVolume + "-wal": 0}
	m.mu.Lock()
	for _, e := range ackedBefore(m.records, b) {
		minBytes[volumeName] += int64(len("\n" + e.name + "\n"))
	}
	m.mu.Unlock()

	for name, want := range minBytes {
		i := slices.IndexFunc(b.Volumes, func(v state.BackupVolume) bool {
			return v.Namespace == api.DefaultNamespace && v.Name == name
		})
		if i < 0 {
			return fmt.Errorf("it does not list volume %s", name)
		}
		if v := b.Volumes[i]; v.Error == "" && v.Bytes < want {
			return fmt.Errorf("it has %d bytes of volume %s, but %d had been acknowledged", v.Bytes, name, want)
		}
	}
	return nil
}

// ackedBefore returns the entries that were acknowledged before a backup began. All machines have this program's clock.
func ackedBefore(entries []entry, b *api.Backup) []entry {
	return slices.DeleteFunc(slices.Clone(entries), func(e entry) bool { return e.acked.UnixNano() >= b.Time })
}

// finishBackups ends the schedule, verifies the location, and returns the last complete backup or nil.
func (m *model) finishBackups(ctx context.Context) (*api.Backup, error) {
	if !m.backups.enabled {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, m.ConvergeTimeout)
	defer cancel()
	if err := m.scheduleBackups(ctx, 0); err != nil {
		return nil, err
	}

	m.log("backup verify")
	v, err := m.cluster.API(m.nextNode()).VerifyBackups(ctx, nil)
	if err != nil {
		return nil, err
	}
	if len(v.Errors) > 0 {
		return nil, fmt.Errorf("the stored data is damaged: %+v", v.Errors)
	}
	return m.checkBackups(ctx)
}

// backupRestores checks I41. It destroys the cluster.
func (m *model) backupRestores(ctx context.Context, b *api.Backup) error {
	ctx, cancel := context.WithTimeout(ctx, 2*m.ConvergeTimeout)
	defer cancel()
	if err := m.rebuildCluster(ctx, b); err != nil {
		return err
	}

	m.records, m.ledger.entries = ackedBefore(m.records, b), ackedBefore(m.ledger.entries, b)
	maps.DeleteFunc(m.ledger.failovers, func(date int64, _ state.PoolFailover) bool {
		return date > b.Finished+int64(dateTolerance)
	})
	variables := ackedBefore(m.backups.variables, b)
	if err := errors.Join(m.variablesAreRestored(ctx, variables), m.volumesAreRestored(ctx),
		m.auditIsRestored(ctx, variables)); err != nil {
		return err
	}

	total := len(m.backups.partial)
	maps.DeleteFunc(m.backups.partial, func(_ string, partial bool) bool { return !partial })
	m.log("SUMMARY %d of %d backups were partial; %s restored %d records, %d entries of the ledger and %d variables",
		len(m.backups.partial), total, b.ID, len(m.records), len(m.ledger.entries), len(variables))
	return nil
}

// auditIsRestored checks that the audit log has the write of the last variable that the backup has.
func (m *model) auditIsRestored(ctx context.Context, variables []entry) error {
	if len(variables) == 0 {
		return nil
	}

	want := "variable " + api.DefaultNamespace + "/" + variables[len(variables)-1].name
	return m.eventually(ctx, func() error {
		log, err := m.cluster.API(m.nextNode()).Audit(ctx, api.AuditRequest{})
		if err == nil && !slices.ContainsFunc(log.Lines, func(l api.AuditLine) bool { return l.Object == want }) {
			return fmt.Errorf("the restored audit log lacks the write of %s", want)
		}
		return err
	})
}

// rebuildCluster replaces all machines with empty ones at other addresses, and restores a backup on them.
func (m *model) rebuildCluster(ctx context.Context, b *api.Backup) error {
	code, _, err := m.cluster.API(m.nextNode()).RecoveryCode(ctx, api.QueryOptions{})
	if err != nil {
		return err
	}

	m.log("FAULT lose all machines and disks")
	for _, n := range m.nodes {
		m.change(n, func() { n.off, n.removed = true, true })
		if err := errors.Join(m.cluster.PowerOff(n.index), m.cluster.Readdress(n.index)); err != nil {
			return err
		}
	}

	first := m.nodes[0]
	m.log("up --restore --at %s --lost-nodes on a new %s", b.ID, first.name)
	if err := m.kernel.Restore(first.index, b.ID, code.Code); err != nil {
		return err
	}
	m.change(first, func() { first.off, first.removed = false, false })

	inviter := first // Reinstall asks the next node for an invitation
	for _, n := range slices.Backward(m.nodes[1:]) {
		if err := m.eventually(ctx, func() error {
			return errOf(m.cluster.API(inviter.index).FindNode(ctx, inviter.name, api.QueryOptions{}))
		}); err != nil {
			return err
		}
		if err := m.joinMachine(ctx, n); err != nil {
			return fmt.Errorf("join a new %s: %w", n.name, err)
		}
		inviter = n
	}

	// Jobs on the host network would wait until the cluster is resumed.
	return m.call(ctx, func(ctx context.Context, c *api.Client) error {
		return errOf(c.SetNetworkConfig(ctx, api.NetworkConfig{RehearsalOutbound: new(true)}, api.WriteOptions{}))
	})
}

func (m *model) variablesAreRestored(ctx context.Context, variables []entry) error {
	for _, e := range variables {
		var got string
		if err := m.call(ctx, func(ctx context.Context, c *api.Client) error {
			v, _, err := c.Variable(ctx, e.name, nil, api.QueryOptions{})
			if err == nil {
				got = v.Items["value"]
			}
			return err
		}); err != nil {
			return fmt.Errorf("read variable %s: %w", e.name, err)
		}
		if want := m.variables[api.DefaultNamespace][e.name]; got != want {
			return fmt.Errorf("variable %s is %q, want %q", e.name, got, want)
		}
	}
	return nil
}

// volumesAreRestored checks the first process of each job that responds, because none may start without its data.
func (m *model) volumesAreRestored(ctx context.Context) error {
	p, stored, err := m.firstWriter(ctx, m.job("db"))
	if err != nil {
		return err
	}
	if err := m.hasRecords(p, m.records, stored); err != nil {
		return err
	}

	if _, stored, err = m.firstWriter(ctx, m.job("ledger")); err != nil {
		return err
	}
	if err := m.ledger.check(m.ledger.entries, stored, time.Time{}); err != nil {
		return err
	}

	return m.eventually(ctx, func() error { // also waits for a new replica
		v := &view{processes: m.processesOf(m.job("ledger"))}
		if len(v.processes) == 0 {
			return errors.New("the ledger has no process")
		}
		return ledgerIsProtected(ctx, m, v)
	})
}

// firstWriter waits for a process of a job, and returns its records. It runs a job that the backup has as stopped.
func (m *model) firstWriter(ctx context.Context, j *job) (p Process, stored map[string]bool, err error) {
	var stopped bool
	err = m.call(ctx, func(ctx context.Context, c *api.Client) error {
		restored, _, err := c.Job(ctx, j.id, j.query())
		stopped = err == nil && restored.Job.Stop
		return err
	})
	if stopped || errors.Is(err, api.ErrNotFound) {
		m.log("job run %s %+v", j.id, j.spec)
		err = m.submit(ctx, j, j.spec)
	}
	if err != nil {
		return p, nil, err
	}

	err = m.eventually(ctx, func() (err error) {
		running := m.processesOf(j)
		if len(running) == 0 {
			return errors.Join(fmt.Errorf("job %s has no process", j.id), healthIsOK(ctx, m, nil))
		}
		p = running[0]
		stored, err = storedEntries(ctx, p)
		return err
	})
	return p, stored, err
}
