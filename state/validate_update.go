package state

import "time"

// updates checks how a group's allocations are replaced and moved.
func (v validation) updates(jobType string, g *TaskGroup) {
	u, m := &g.Update, &g.Migrate
	v.between("update.max_parallel", u.MaxParallel, 0, maxCount, "")
	v.between("update.canary", u.Canary, 0, maxCount, "")
	v.between("migrate.max_parallel", m.MaxParallel, 0, maxCount, "")
	if u.MaxSurge != nil {
		v.between("update.max_surge", *u.MaxSurge, 0, maxCount, "")
	}
	if u.Stagger < 0 {
		v.refuse("update.stagger", "must not be negative, is %s", u.Stagger)
	}
	if RunsToEnd(jobType) {
		v.batchUpdates(jobType, g)
		return
	}
	if u.HealthCheck != "" {
		v.healthTimes("update", u.HealthCheck, u.MinHealthyTime, u.HealthyDeadline)
		v.rollout(u)
	}
	if m.HealthCheck != "" {
		v.healthTimes("migrate", m.HealthCheck, m.MinHealthyTime, m.HealthyDeadline)
	}
	if m.HealthCheck == HealthManual {
		v.refuse("migrate.health_check", "must be %q or %q: nobody is asked while a node is emptied", HealthChecks,
			HealthTaskStates)
	}
}

// batchUpdates refuses what would be ignored.
func (v validation) batchUpdates(jobType string, g *TaskGroup) {
	lasting := map[string]string{JobTypeBatch: JobTypeService, JobTypeSysBatch: JobTypeSystem}[jobType]
	const instead = "a %s job is not rolled out, it runs again; remove it, or set type = %q"
	u := g.Update
	for _, f := range []struct {
		name string
		set  bool
	}{
		{"canary", u.Canary > 0}, {"auto_promote", u.AutoPromote}, {"auto_revert", u.AutoRevert},
		{"health_check", u.HealthCheck != ""}, {"min_healthy_time", u.MinHealthyTime != 0},
		{"healthy_deadline", u.HealthyDeadline != 0}, {"progress_deadline", u.ProgressDeadline != 0},
		{"stagger", u.Stagger != 0}, {"max_surge", u.MaxSurge != nil},
	} {
		if f.set {
			v.refuse("update."+f.name, instead, jobType, lasting)
		}
	}
	if g.Migrate != (MigrateStrategy{}) {
		v.refuse("migrate", "a node that is emptied waits for batch allocations to end; remove it")
	}
}

func (v validation) healthTimes(block, check string, minimum, deadline time.Duration) {
	if check != HealthChecks && check != HealthTaskStates && check != HealthManual {
		v.refuse(block+".health_check", "must be %q, %q or %q, is %q",
			HealthChecks, HealthTaskStates, HealthManual, check)
	}
	switch {
	case minimum < 0:
		v.refuse(block+".min_healthy_time", "must not be negative, is %s", minimum)
	case minimum >= deadline:
		v.refuse(block+".min_healthy_time", "must be less than healthy_deadline, which is %s, is %s; otherwise no "+
			"allocation could become healthy", deadline, minimum)
	}
}

func (v validation) rollout(u *UpdateStrategy) {
	if u.ProgressDeadline != 0 && u.HealthyDeadline >= u.ProgressDeadline {
		v.refuse("update.healthy_deadline", "must be less than progress_deadline, which is %s, is %s; raise "+
			"progress_deadline, or set it to 0 to fail with the first unhealthy allocation", u.ProgressDeadline,
			u.HealthyDeadline)
	}
	if u.AutoPromote && u.Canary == 0 {
		v.refuse("update.auto_promote", "there are no canaries to promote; set canary to 1 or more, or remove it")
	}
	if u.MaxParallel == 0 && (u.Canary > 0 || u.AutoRevert || u.MaxSurge != nil) {
		v.refuse("update.max_parallel", "0 replaces all allocations at once, without canaries, max_surge and "+
			"auto_revert; set it to 1 or more, or remove those")
	}
}
