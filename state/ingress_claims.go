package state

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/internal/rule"
)

// ingressClaim is the host names and ingress ports that a job holds for its namespace. A name is granted only if it is
// free or the namespace owns it already, so rows of several namespaces have one name only where it is shared. A stopped
// job keeps its names until its row is removed, or a job of another namespace is registered with one. From level 4 on.
type ingressClaim struct {
	Namespace string
	JobID     string
	Names     []string `json:",omitempty"` // ascending; ports as portName writes them
	// Version is the job's, unless Names still has some of this earlier one, whose allocations may serve.
	Version  uint64
	PerAlloc bool `json:",omitempty"` // its rules have variables of allocations

	// What the job had when the cluster reached level 4.
	OldNames []string  `json:",omitempty"` // of Names
	OldRules []OldRule `json:",omitempty"`

	CreateIndex uint64
	ModifyIndex uint64
}

func ingressClaimTable() tableSpec[ingressClaim] {
	return tableSpec[ingressClaim]{
		name: "ingress-claims", key: func(c *ingressClaim) string { return rowKey(c.Namespace, c.JobID) },
		indexes: func(c *ingressClaim) (*uint64, *uint64) { return &c.CreateIndex, &c.ModifyIndex },
	}
}

func (s *Snapshot) ingressClaim(namespace, job string) *ingressClaim {
	return tableOf[ingressClaim](s).get(rowKey(namespace, job))
}

// has is false for a nil claim.
func (c *ingressClaim) has(name string) bool { return c != nil && inSorted(c.Names, name) }

func inSorted(names []string, name string) bool {
	_, found := slices.BinarySearch(names, name)
	return found
}

// hasClaimed reports whether a job holds a name. Below level 4 every job holds all that it names.
func (s *Snapshot) hasClaimed(namespace, job, name string) bool {
	return s.meta.Level < 4 || s.ingressClaim(namespace, job).has(name)
}

// active reports whether the claim's job is not stopped.
func (s *Snapshot) active(c *ingressClaim) bool {
	j := s.Job(c.Namespace, c.JobID)
	return j != nil && !j.Stop
}

// followClaims updates the claim of a job whose row has been written.
func (t *tx) followClaims(j *Job) {
	if t.next.meta.Level < 4 || j.Stop {
		return
	}
	old := t.next.ingressClaim(j.Namespace, j.ID)
	if registers := j.JobModifyIndex == t.index; registers && (old != nil || j.hasServices()) {
		t.claim(j, nil, true)
	} else if old != nil && old.Version != j.Version {
		t.claim(j, nil, false)
	}
}

// settleClaims updates the claims that depend on the allocations that this entry has changed.
func (t *tx) settleClaims() {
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
			if c == nil || !t.next.active(c) || !c.PerAlloc && c.Version == t.next.jobs.get(key).Version {
				key = ""
			}
		}
		// Reports come often, and change neither tags nor which version is wanted.
		if key != "" && (a.ClientStatus != ClientRunning || a.TerminalDesired() ||
			claims.get(key).Version != a.JobVersion) {
			changed[key] = append(changed[key], a)
		}
	}
	for _, key := range sortedKeys(changed) {
		t.claim(t.next.jobs.get(key), changed[key], false)
	}
}

// claim gives a job that is not stopped the names that it wants and may have, and releases those it no longer needs.
// changed are allocations whose tags may be new. Only a registration takes names from stopped jobs: otherwise a route
// could lie in wait for its host's owner to be restarted.
func (t *tx) claim(j *Job, changed []*Alloc, registers bool) {
	old := t.next.ingressClaim(j.Namespace, j.ID)
	row := *cmp.Or(old, &ingressClaim{Namespace: j.Namespace, JobID: j.ID, Version: j.Version})
	updating := row.Version != j.Version && t.next.updating(j)
	if updating && !registers && !row.PerAlloc && len(changed) > 0 {
		return
	}
	want, perAlloc := j.wants()
	if perAlloc {
		if registers || row.Version != j.Version || len(changed) == 0 {
			changed = slices.Concat(changed, slices.Collect(t.next.AllocsByJob(j.Namespace, j.ID)))
		}
		want.addAllocs(t.next, changed)
	}
	unwanted := func(name string) bool { _, wants := want[name]; return !wants }
	row.Names, row.PerAlloc = slices.Clone(row.Names), perAlloc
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

// updating reports whether an earlier version of a job has allocations that are wanted, or may come back.
func (s *Snapshot) updating(j *Job) bool {
	if j.Rollout != nil && (!j.Rollout.Ended() || j.Rollout.Failed()) {
		return true
	}
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		if a.JobVersion != j.Version && !a.TerminalDesired() && !a.TerminalClient() {
			return true
		}
	}
	return false
}

// grant returns up to room of the wanted names that the job does not hold yet and may have.
func (t *tx) grant(j *Job, want wantedNames, held *ingressClaim, registers bool, room int) (granted []string) {
	names := slices.DeleteFunc(sortedKeys(want), held.has)
	if len(names) == 0 {
		return nil
	}
	all, active := t.next.ownersOf(j.Namespace, names)
	var taken []string
	for _, name := range names[:max(0, min(len(names), room))] {
		switch {
		case t.next.agentPortName(name, j.Namespace):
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

// revoke takes names out of all claims.
func (t *tx) revoke(loses func(c *ingressClaim, name string) bool) {
	for _, c := range slices.Collect(tableOf[ingressClaim](t.next).all()) {
		if lost := func(name string) bool { return loses(c, name) }; slices.ContainsFunc(c.Names, lost) {
			row := *c
			row.Names = slices.DeleteFunc(slices.Clone(c.Names), lost)
			t.putClaim(&row)
		}
	}
}

// putClaim stores a claim if it has changed, and removes one that has nothing in it.
func (t *tx) putClaim(row *ingressClaim) {
	claims := tableOf[ingressClaim](t.next)
	key := rowKey(row.Namespace, row.JobID)
	row.OldNames = slices.DeleteFunc(slices.Clone(row.OldNames), func(name string) bool { return !row.has(name) })
	switch old, empty := claims.get(key), len(row.Names) == 0 && len(row.OldRules) == 0 && !row.PerAlloc; {
	case old == nil && empty, old != nil && sameJSON(row, old):
		return
	case empty:
		claims.remove(t, key)
	default:
		claims.put(t, row)
	}
	t.markJobDirty(key) // the ports of its services follow from the claim
}

func (t *tx) releaseClaims(j *Job) {
	if t.next.ingressClaim(j.Namespace, j.ID) != nil {
		tableOf[ingressClaim](t.next).remove(t, rowKey(j.Namespace, j.ID))
	}
}

// followListed brings the claims in line with the lists of the namespaces, after one has changed from was to is.
func (t *tx) followListed(before, after *NamespaceIngress) {
	if t.next.meta.Level < 4 || sameJSON(before, after) {
		return
	}
	t.reviewClaims()
}

// reviewClaims revokes the names that are listed for others, and grants those that have become free.
func (t *tx) reviewClaims() {
	listed := &HostOwners{Listed: t.next.listed()}
	t.revoke(func(c *ingressClaim, name string) bool { return !listed.Of(name).Allows(c.Namespace) })
	jobs := slices.DeleteFunc(slices.Collect(t.next.Jobs()), func(j *Job) bool { return j.Stop || !j.hasServices() })
	slices.SortStableFunc(jobs, func(a, b *Job) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
	for _, j := range jobs {
		t.claim(j, nil, false)
	}
}

// adoptRoutes gives the jobs of a cluster that reaches level 4 what they route today, so that a host which several
// namespaces use is shared by them. A route that another namespace hides with the same rule gains no host.
func (t *tx) adoptRoutes() {
	s := t.next
	r := s.Routing(nil, nil)
	losers := lostHosts(r.List())
	for _, j := range slices.Collect(s.Jobs()) {
		if j.Stop || !j.hasServices() {
			continue
		}
		want, perAlloc := j.wants()
		row := &ingressClaim{Namespace: j.Namespace, JobID: j.ID, Version: j.Version, PerAlloc: perAlloc}
		var all serviceRoutes
		for _, name := range j.serviceNames() {
			r.jobRoutes(&all, j, name, s.offersOf(j.Namespace, j.ID, name))
		}
		for _, route := range all.routes {
			parsed, err := rule.Parse(route.Rule)
			if err != nil {
				continue
			}
			want.add(false, parsed.Hosts()...) // also those of allocations and earlier versions
			old := (OldRule{route.Rule, route.Priority})
			if parsed.Exact() == nil {
				row.OldRules = append(row.OldRules, old)
			}
		}
		row.Names = slices.DeleteFunc(sortedKeys(want), func(name string) bool {
			return losers[[2]string{j.Namespace, name}] ||
				name != portName(dnsPort) && s.agentPortName(name, j.Namespace)
		})
		row.OldNames = row.Names
		t.putClaim(row)
		t.markJobDirty(rowKey(j.Namespace, j.ID))
	}
}

// lostHosts is true for a namespace and a host if another namespace hides all of the routes that it has for the host.
func lostHosts(routes []IngressRoute) map[[2]string]bool {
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
