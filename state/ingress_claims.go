package state

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state/rule"
)

// ingressClaim lists the host names and ingress ports that a job holds for its namespace. A name is granted only if it
// is free or the namespace already owns it, so it appears in several namespaces only if it is shared. A stopped job
// keeps its names until its row is removed or a job of another namespace registers one of them. From level 4 on.
type ingressClaim struct {
	Namespace string
	JobID     string
	Names     []string `json:",omitempty"` // sorted; ports are formatted by portName
	// Version is the job's current version, or an earlier one while Names includes names that its allocations may still
	// serve.
	Version  uint64
	PerAlloc bool `json:",omitempty"` // the job's rules interpolate per-allocation variables

	// StoppedAt is the Raft index at which a user stopped the job, unless it has run since. From level 7 on.
	StoppedAt uint64 `json:",omitempty"`

	// The names and rules that the job had when the cluster reached level 4.
	OldNames []string  `json:",omitempty"` // subset of Names
	OldRules []OldRule `json:",omitempty"`

	CreateIndex uint64
	ModifyIndex uint64
}

func ingressClaimTable() tableSpec[ingressClaim] {
	return tableSpec[ingressClaim]{
		name: "ingress-claims", key: func(c *ingressClaim) string { return rowKey(c.Namespace, c.JobID) },
		labels:  func(c *ingressClaim) []string { return c.Names },
		backup:  backupPlain,
		indexes: func(c *ingressClaim) (*uint64, *uint64) { return &c.CreateIndex, &c.ModifyIndex },
	}
}

func (s *Snapshot) ingressClaim(namespace, job string) *ingressClaim {
	return tableOf[ingressClaim](s).get(rowKey(namespace, job))
}

// has reports whether the claim includes name. c may be nil.
func (c *ingressClaim) has(name string) bool { return c != nil && inSorted(c.Names, name) }

// hasClaimed reports whether a job holds a name. Below level 4 it always returns true.
func (s *Snapshot) hasClaimed(namespace, job, name string) bool {
	return s.meta.Level < 4 || s.ingressClaim(namespace, job).has(name)
}

// claimActive reports whether the claim's job exists and is in service.
func (s *Snapshot) claimActive(c *ingressClaim) bool {
	j := s.Job(c.Namespace, c.JobID)
	return j != nil && j.InService()
}

// updateJobClaim updates the claim of a job whose row was just written.
func (t *tx) updateJobClaim(j *Job) {
	if t.next.meta.Level < 4 || j.Stop {
		return
	}
	old := t.next.ingressClaim(j.Namespace, j.ID)
	if registers := j.JobModifyIndex == t.index; registers && (old != nil || j.hasServices()) {
		t.claim(j, nil, true)
		t.recordScopes(j)
	} else if old != nil && old.Version != j.Version {
		t.claim(j, nil, false)
	}
}

// updateAllocClaims updates the claims that depend on the allocations that this entry has changed.
func (t *tx) updateAllocClaims() {
	claims := tableOf[ingressClaim](t.next)
	if claims.count() == 0 {
		return
	}
	changed := map[string][]*Alloc{}
	var last JobKey
	key := ""
	for _, a := range t.changes.allocs {
		if k := (JobKey{a.Namespace, a.JobID}); k != last {
			last, key = k, rowKey(k.Namespace, k.ID)
			c := claims.get(key)
			if c == nil || !t.next.claimActive(c) || !c.PerAlloc && c.Version == jobRows(t.next).get(key).Version {
				key = ""
			}
		}
		// Skip routine status reports, which are frequent and change neither the tags nor the desired version.
		if key != "" && (a.ClientStatus != ClientRunning || a.TerminalDesired() ||
			claims.get(key).Version != a.JobVersion) {
			changed[key] = append(changed[key], a)
		}
	}
	for _, key := range sortedKeys(changed) {
		t.claim(jobRows(t.next).get(key), changed[key], false)
	}
}

// claim grants a running job the requested names that it may have, and releases those that it no longer needs. changed
// lists allocations whose tags may be new. Only a registration takes names from stopped jobs; otherwise a waiting route
// could hijack a host while its owner is being restarted.
func (t *tx) claim(j *Job, changed []*Alloc, registers bool) {
	old := t.next.ingressClaim(j.Namespace, j.ID)
	row := *cmp.Or(old, &ingressClaim{Namespace: j.Namespace, JobID: j.ID, Version: j.Version})
	updating := row.Version != j.Version && t.next.updating(j)
	if updating && !registers && !row.PerAlloc && len(changed) > 0 {
		return
	}
	want, perAlloc := j.requestedNames(t.next.tagRules())
	if perAlloc {
		if registers || row.Version != j.Version || len(changed) == 0 {
			changed = slices.Concat(changed, slices.Collect(t.next.AllocsByJob(j.Namespace, j.ID)))
		}
		want.addAllocs(t.next, changed)
	}
	unwanted := func(name string) bool { _, wants := want[name]; return !wants }
	row.Names, row.PerAlloc, row.StoppedAt = slices.Clone(row.Names), perAlloc, 0
	if !updating && (row.Version != j.Version || len(row.Names) >= maxClaimed) {
		row.Names = slices.DeleteFunc(row.Names, unwanted)
	}
	if !updating || !slices.ContainsFunc(row.Names, unwanted) {
		row.Version = j.Version
	}
	row.Names = append(row.Names, t.grant(j, want, old, registers, 2*maxClaimed-len(row.Names))...)
	slices.Sort(row.Names)
	t.putClaim(&row)
}

// updating reports whether an earlier version of a job still has allocations that should run, or may get some again.
func (s *Snapshot) updating(j *Job) bool {
	if j.Hold != nil || j.Rollout != nil && (!j.Rollout.Ended() || j.Rollout.Failed()) {
		return true
	}
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		if a.JobVersion != j.Version && !a.TerminalDesired() && !a.TerminalClient() {
			return true
		}
	}
	return false
}

// grant returns up to limit of the requested names that the job does not hold yet and may have.
func (t *tx) grant(j *Job, want wantedNames, held *ingressClaim, registers bool, limit int) (granted []string) {
	names := slices.DeleteFunc(sortedKeys(want), held.has)
	if len(names) == 0 {
		return nil
	}
	all, active := t.next.ownersOf(j.Namespace, names)
	var taken []string
	for _, name := range names[:max(0, min(len(names), limit))] {
		switch {
		case t.next.isReservedPort(name, j.Namespace):
		case !want[name] && t.next.forbidsRouterPort(name, j.Namespace):
		case all.Of(name).Allows(j.Namespace):
			granted = append(granted, name)
		case registers && want[name] && active.Of(name).Allows(j.Namespace):
			granted, taken = append(granted, name), append(taken, name)
		}
	}
	if len(taken) > 0 {
		t.revoke(func(c *ingressClaim, name string) bool {
			return c.Namespace != j.Namespace && inSorted(taken, name)
		})
	}
	return granted
}

// revoke removes the names for which loses returns true from all claims.
func (t *tx) revoke(loses func(c *ingressClaim, name string) bool) {
	for _, c := range slices.Collect(tableOf[ingressClaim](t.next).all()) {
		if lost := func(name string) bool { return loses(c, name) }; slices.ContainsFunc(c.Names, lost) {
			row := *c
			row.Names = slices.DeleteFunc(slices.Clone(c.Names), lost)
			t.putClaim(&row)
		}
	}
}

// putClaim stores a claim if it has changed, or removes it if it is empty.
func (t *tx) putClaim(row *ingressClaim) {
	claims := tableOf[ingressClaim](t.next)
	key := rowKey(row.Namespace, row.JobID)
	row.OldNames = slices.DeleteFunc(slices.Clone(row.OldNames), func(name string) bool { return !row.has(name) })
	old := claims.get(key)
	empty := len(row.Names) == 0 && len(row.OldRules) == 0 && !row.PerAlloc
	switch {
	case old == nil && empty, old != nil && sameJSON(row, old):
		return
	case empty:
		claims.remove(t, key)
	default:
		claims.put(t, row)
	}
	t.markJobDirty(key) // the ports of the job's services depend on the claim
}

func (t *tx) releaseClaims(j *Job) {
	if t.next.ingressClaim(j.Namespace, j.ID) != nil {
		tableOf[ingressClaim](t.next).remove(t, rowKey(j.Namespace, j.ID))
	}
}

// updateListedClaims reviews the claims if a namespace's assigned hosts or ports have changed.
func (t *tx) updateListedClaims(before, after *NamespaceIngress) {
	if t.next.meta.Level < 4 || sameJSON(before, after) {
		return
	}
	t.reviewClaims()
}

// reviewClaims revokes names that are assigned to other namespaces, and grants names that have become free.
func (t *tx) reviewClaims() {
	listed := &HostOwners{Listed: t.next.listed()}
	t.revoke(func(c *ingressClaim, name string) bool { return !listed.Of(name).Allows(c.Namespace) })
	jobs := slices.DeleteFunc(slices.Collect(t.next.Jobs()), func(j *Job) bool { return j.Stop || !j.hasServices() })
	slices.SortStableFunc(jobs, func(a, b *Job) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
	for _, j := range jobs {
		t.claim(j, nil, false)
	}
}

// adoptRoutes creates claims for the existing routes when a cluster reaches level 4. A host that several namespaces use
// becomes shared. A route that is shadowed by the same rule in another namespace claims no host.
func (t *tx) adoptRoutes() {
	s := t.next
	r := s.Routing(nil, nil)
	r.rules.level3, r.rules.level4 = true, true
	shadowed := shadowedHosts(r.List())
	for _, j := range slices.Collect(s.Jobs()) {
		if j.Stop || !j.hasServices() {
			continue
		}
		want, perAlloc := j.requestedNames(r.rules)
		row := &ingressClaim{Namespace: j.Namespace, JobID: j.ID, Version: j.Version, PerAlloc: perAlloc}
		var all serviceRoutes
		for _, name := range j.serviceNames() {
			r.jobRoutes(&all, j, name, s.offersOf(j.Namespace, j.ID, name))
		}
		for _, route := range all.routes {
			parsed, err := rule.Parse(route.Rule)
			if err != nil || route.unserved != "" {
				continue
			}
			want.add(false, parsed.Hosts()...) // includes the hosts of allocations and earlier versions
			old := (OldRule{route.Rule, route.Priority})
			if parsed.ExactHosts() == nil {
				row.OldRules = append(row.OldRules, old)
			}
		}
		row.Names = slices.DeleteFunc(sortedKeys(want), func(name string) bool {
			return shadowed[[2]string{j.Namespace, name}] ||
				name != portName(dnsPort) && s.isReservedPort(name, j.Namespace)
		})
		row.OldNames = row.Names
		t.putClaim(row)
		t.markJobDirty(rowKey(j.Namespace, j.ID))
	}
	t.reviewClaims() // routes that level 3 did not read get only the names that are free
}

// shadowedHosts maps a namespace and a host to true if other namespaces shadow all of that namespace's routes for the
// host.
func shadowedHosts(routes []IngressRoute) map[[2]string]bool {
	lost := map[[2]string]bool{}
	for i := range routes {
		r := &routes[i]
		parsed, err := rule.Parse(r.Route.Rule)
		if err != nil || r.Route.SendsOn() {
			continue
		}
		for _, host := range parsed.Hosts() {
			k := [2]string{r.Namespace, host}
			before, seen := lost[k]
			lost[k] = len(r.Conflicts) > 0 && (before || !seen)
		}
	}
	return lost
}
