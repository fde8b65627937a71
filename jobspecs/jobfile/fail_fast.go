package jobfile

import "slices"

// failFast returns the new value of update.fail_fast. declared means that the job file has the attribute.
func (e *editor) failFast(declared bool) bool {
	switch {
	case !e.group.RollsOut():
	case e.FailFast != nil:
		return *e.FailFast
	case !declared && e.changesTask():
		return true
	}
	return e.group.Update.FailFast
}

// changesTask reports whether the settings may start a deployment.
func (e *editor) changesTask() bool {
	changesEnv := len(e.Env)+len(e.RemoveEnv)+len(e.Secrets)+len(e.RemoveSecrets) > 0
	return e.Image != "" || e.CPU+e.MemoryMB > 0 || changesEnv || e.changesService() || e.changesVolume() ||
		e.changesProcess()
}

func (e *editor) editFailFast() {
	blocks := slices.Concat(e.jobBlock.all("update"), e.groupBlock.all("update"))
	declared := slices.ContainsFunc(blocks, func(b block) bool { return b.has("fail_fast") })
	computed := len(e.groupBlock.all("dynamic", "update")) > 0 || e.groupBlock.has("update")

	value := e.failFast(declared || computed)
	if e.FailFast != nil || value != e.group.Update.FailFast {
		e.groupBlock.ensure("update").set("fail_fast", value)
	}
}
