package jobfile

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// rollback is a version that failed, and the version that the cluster registered in its place.
type rollback struct{ failed, restored *state.Job }

// rollbacksOf returns the automatic rollbacks that no release has followed, newest first. Only a version that was not
// rolled back ends the series, and only if it changed the image or the setting that key returns.
//
// It reads the stored versions, because stopping a job or submitting it again erases the job's own cause.
func (e *editor) rollbacksOf(versions []*state.Job, key func(*state.Job) string) (all []rollback) {
	var newer *state.Job
	for _, v := range versions {
		if v == nil || v.CreateIndex != versions[0].CreateIndex {
			break
		}

		follows := newer != nil && newer.Version == v.Version+1
		wasPruned := newer != nil && !follows && v.Rollout.Failed() // the rollback is no longer stored
		if (follows && newer.AutoReverted()) || wasPruned {
			all = append(all, rollback{v, newer})
		} else if e.imageIn(v) != e.imageIn(e.job) || key(v) != key(e.job) {
			break
		}
		newer = v
	}
	return all
}

// lastAttempt returns the version that last tried to change the image or a setting, if it was rolled back, or nil.
func (e *editor) lastAttempt(versions []*state.Job, key func(*state.Job) string) *state.Job {
	for _, r := range e.rollbacksOf(versions, key) {
		if !r.restored.AutoReverted() { // a pruned version may have decided otherwise
			break
		}
		if e.imageIn(r.failed) != e.imageIn(r.restored) || key(r.failed) != key(r.restored) {
			return r.failed
		}
	}
	return nil
}

// keepBefore adds the command that a rollback has undone to the settings of a deployment. Otherwise the corrected code
// would start without its migration. It returns a warning if it has done so.
func (e *editor) keepBefore(versions []*state.Job) (warnings []string) {
	attempt := e.lastAttempt(versions, func(j *state.Job) string { return e.beforeIn(j).Command })
	if attempt == nil || e.Image == "" {
		return nil
	}
	if tag := tagOf(e.Image); tag == tagOf(e.imageIn(e.job)) && tag != tagOf(e.imageIn(attempt)) {
		return nil // the command belongs to newer code
	}

	failed, current := e.beforeIn(attempt), e.beforeIn(e.job)
	if e.Before == nil && failed.Command != "" && failed.Command != current.Command {
		e.Before = &failed.Command
		warnings = append(warnings, fmt.Sprintf("version %d failed and was rolled back, and the new version keeps its "+
			"--before %s; to drop it, add --before ''", attempt.Version, wording.ShellQuote(failed.Command)))
	}
	if hasCommand := *cmp.Or(e.Before, &current.Command) != ""; hasCommand && failed.Timeout != current.Timeout {
		e.BeforeTimeout = cmp.Or(e.BeforeTimeout, failed.Timeout)
	}
	return warnings
}

// keepMiddlewares is like keepBefore for the middlewares that the failed version added, which may protect the site.
func (e *editor) keepMiddlewares(versions []*state.Job) (warnings []string) {
	middlewares := func(j *state.Job) []string { return routeOf(j.Group(e.group.Name)).Middlewares }
	failed := e.lastAttempt(versions, func(j *state.Job) string { return fmt.Sprint(middlewares(j)) })
	if failed == nil || !e.changesTask() || len(e.group.AllServices()) > 1 {
		return nil
	}
	current := routeOf(e.group)
	if len(without(current.Hosts, e.RemoveHosts))+len(e.Hosts) == 0 {
		return nil
	}

	decided := slices.Concat(current.Middlewares, e.Middlewares, e.RemoveMiddlewares)
	for _, name := range without(middlewares(failed), decided) {
		e.Middlewares = append(slices.Clip(e.Middlewares), name)
		warnings = append(warnings, fmt.Sprintf("version %d failed and was rolled back, and the new version keeps its "+
			"--middleware %s", failed.Version, wording.ShellQuote(name)))
	}
	return warnings
}

// keepSnapshots is like keepBefore for the snapshots of the volumes that the corrected code may migrate.
func (e *editor) keepSnapshots(versions []*state.Job) (warnings []string) {
	failed := e.lastAttempt(versions, func(j *state.Job) string { return fmt.Sprint(e.snapshotsIn(j)) })
	if failed == nil || !e.changesTask() {
		return nil
	}

	decided := slices.Concat(e.snapshotsIn(e.job), e.Snapshots, e.RemoveSnapshots)
	for _, name := range without(e.snapshotsIn(failed), decided) {
		e.Snapshots = append(slices.Clip(e.Snapshots), name)
		warnings = append(warnings, fmt.Sprintf("version %d failed and was rolled back, and the new version keeps its "+
			"--snapshot %s", failed.Version, wording.ShellQuote(name)))
	}
	return warnings
}

// snapshotsIn returns the volumes that the edited group lists in a version of the job. It omits those that only that
// version mounts, because --volume lists them again.
func (e *editor) snapshotsIn(j *state.Job) []string {
	g := j.Group(e.group.Name)
	if g == nil {
		return nil
	}

	var added []string
	for label, v := range g.Volumes {
		if e.group.Volumes[label].Source != v.Source {
			added = append(added, v.Source)
		}
	}
	return without(g.Update.SnapshotVolumes(), added)
}

func (e *editor) imageIn(j *state.Job) (image string) {
	if _, t := e.taskIn(j); t != nil {
		image, _ = t.TaskImage()
	}
	return image
}

func (e *editor) beforeIn(j *state.Job) *state.BeforeDeploy {
	_, t := e.taskIn(j)
	if t == nil || t.BeforeDeploy == nil {
		return &state.BeforeDeploy{}
	}
	return t.BeforeDeploy
}

func tagOf(image string) string {
	tag, _, _ := strings.Cut(image, "@")
	return tag
}

// routeOf returns the route of the first service of a group, which may be nil, or an empty route.
func routeOf(g *state.TaskGroup) *state.Ingress {
	if g == nil || len(g.AllServices()) == 0 {
		return &state.Ingress{}
	}
	return cmp.Or(g.AllServices()[0].Ingress, &state.Ingress{})
}

// taskIn returns the edited task and its group in another version of the job, or nil.
func (e *editor) taskIn(j *state.Job) (*state.TaskGroup, *state.Task) {
	if g := j.Group(e.group.Name); g != nil {
		return g, g.Task(e.task.Name)
	}
	return nil, nil
}

// warnOfUndone names the settings that rollbacks have undone, and that the next version does not set again.
func (e *editor) warnOfUndone(versions []*state.Job, next *state.Job) {
	// Given flags are decided, even if they repeat the restored value.
	decided := map[string]bool{
		"image": e.Image != "", "--env-file": e.EnvFile != nil, "--before": e.Before != nil,
		"--before-timeout": e.Before != nil,
	}
	now := e.settingsOf(next)

	for _, r := range e.rollbacksOf(versions, e.imageIn) {
		failed, restored := e.settingsOf(r.failed), e.settingsOf(r.restored)
		for _, d := range state.DiffJobs(r.restored, r.failed) {
			if !e.hasFlag(d.Path) && differsAt(next, r.failed, d.Path) {
				failed[d.Path] = setting{value: "changed", flag: d.Path + " in the job file"}
			}
		}

		var flags []string
		for _, key := range slices.Concat(slices.Sorted(maps.Keys(failed)), slices.Sorted(maps.Keys(restored))) {
			if decided[key] || failed[key] == restored[key] {
				continue
			}
			decided[key] = true
			if flag := cmp.Or(failed[key].flag, restored[key].removal); flag != "" && now[key] == restored[key] {
				flags = append(flags, flag)
			}
		}
		if len(flags) > 0 {
			e.warnf("version %d failed and was rolled back, so these of its settings are not in effect unless you "+
				"give them again: %s", r.failed.Version, strings.Join(flags, ", "))
		}
	}
}

func differsAt(a, b *state.Job, path string) bool {
	return slices.ContainsFunc(state.DiffJobs(a, b), func(d state.DiffLine) bool { return d.Path == path })
}

// The paths of a diff that settingsOf describes, below the group and below the task.
var (
	groupFlagPath = regexp.MustCompile(`^(count|singleton|constraint|volume\.|network\.port\.|` +
		`update\.(canary|auto_promote|fail_fast|snapshot|revert_data|newer_images|image_age)|` +
		`service\.[^.]+($|\.(port|check|ingress($|\.(hosts|tls|redirect|middlewares)))))`)
	taskFlagPath = regexp.MustCompile(`^(config\.(image|command|args|ports)|env\.|resources\.(cpu|memory)$|` +
		`kill_timeout|before_deploy|meta\.checked|volume_mount|template.*secrets/\.?(app|env_file)\.)`)
)

func (e *editor) hasFlag(path string) bool {
	path, inGroup := strings.CutPrefix(path, "group."+e.group.Name+".")
	if path, inTask := strings.CutPrefix(path, "task."+e.task.Name+"."); inTask {
		return inGroup && taskFlagPath.MatchString(path)
	}
	return inGroup && groupFlagPath.MatchString(path)
}

// setting is a value with the flags that set and remove it. Those never show a value of the environment.
type setting struct{ value, flag, removal string }

type settingSet map[string]setting

// add records a flag that has one value, unless that is empty.
func (s settingSet) add(flag string, value any, removal string) {
	if text := fmt.Sprint(value); text != "" {
		s[flag] = setting{text, flag + " " + wording.ShellQuote(text), removal}
	}
}

// settingsOf returns the edited task's settings in a version of the job.
func (e *editor) settingsOf(j *state.Job) settingSet {
	s := settingSet{}
	g, t := e.taskIn(j)
	if t == nil {
		return s
	}

	image, _ := t.TaskImage()
	s["image"] = setting{value: image, flag: "the image " + tagOf(image)}
	s.add("--count", g.Count, "")
	s.add("--cpu", t.Resources.CPU, "")
	s.add("--memory", t.Resources.MemoryMB, "")
	s.add("--kill-timeout", wording.Duration(t.KillTimeout), "")
	if b := t.BeforeDeploy; b != nil {
		s.add("--before", b.Command, "--before ''")
		s.add("--before-timeout", wording.Duration(b.Timeout), "")
	}
	if command := t.Config["command"]; command != nil {
		s["command"] = setting{fmt.Sprint(command, t.Config["args"]), "the command after --", "--remove-command"}
	}
	for _, c := range g.Constraints {
		if `"`+c.LTarget+`"` == archAttribute {
			s.add("--platform", "linux/"+c.RTarget, "--platform all")
		}
	}

	s.addEnv(t)
	s.addVolumes(g, t)
	s.addUpdate(g.Update, e.snapshotsIn(j))
	if services := slices.Concat(g.Services, t.Services); len(services) > 0 {
		s.addService(g, &services[0])
	}
	return s
}

func (s settingSet) addEnv(t *state.Task) {
	for name, value := range t.Env {
		s["env "+name] = setting{value, "--env " + name + "=...", "--remove-env " + name}
		if value == secretPrefix+name+"}" {
			s["env "+name] = setting{value, "--secret " + name, "--remove-secret " + name}
		}
	}
	for _, template := range t.Templates {
		if template.DestPath == "secrets/"+envFileLabel+".json" {
			s["--env-file"] = setting{template.EmbeddedTmpl, "--env-file FILE", "--remove-env-file"}
		}
	}
}

func (s settingSet) addVolumes(g *state.TaskGroup, t *state.Task) {
	for _, m := range slices.DeleteFunc(slices.Clone(t.VolumeMounts), state.VolumeMount.ForImage) {
		v := g.Volumes[m.Volume]
		flag := "--volume " + wording.ShellQuote(v.Source+":"+m.Destination)
		if v.CapacityMB != 0 {
			flag += fmt.Sprintf(" --volume-size %d", v.CapacityMB)
		}
		if v.CapacityMB != 0 || v.Create {
			flag += fmt.Sprintf(" --volume-replicas %d", v.Replicas)
		}
		s["volume "+v.Source] = setting{flag: flag}
	}
}

func (s settingSet) addUpdate(u state.UpdateStrategy, snapshots []string) {
	for _, name := range snapshots {
		key := "snapshot " + wording.ShellQuote(name)
		s[key] = setting{flag: "--" + key, removal: "--remove-" + key}
	}
	if u.RevertData {
		s["--revert-data"] = setting{flag: "--revert-data", removal: "--revert-data=false"}
	}
	if u.NewerImages == state.NewerImagesAuto {
		s.add("--auto-update", wording.Duration(u.ImageAge), "--remove-auto-update")
	}
}

func (s settingSet) addService(g *state.TaskGroup, service *state.Service) {
	port, published := (&editor{group: g}).portOf(service)
	s.add("--port", port, "")
	if published {
		s["--publish"] = setting{flag: "--publish", removal: "--publish=false"}
	}
	if len(service.Checks) > 0 {
		s.add("--check-path", service.Checks[0].Path, "--check-path ''")
	}

	route := routeOf(g)
	lists := map[string][]string{"host": route.Hosts, "redirect": route.RedirectFrom, "middleware": route.Middlewares}
	for flag, names := range lists {
		for _, name := range names {
			key := flag + " " + wording.ShellQuote(name)
			s[key] = setting{flag: "--" + key, removal: "--remove-" + key}
		}
	}
	mode := cmp.Or(route.TLS, "manual")
	usual, redirect := defaultTLS(slices.Concat(route.Hosts, route.RedirectFrom))
	if mode != usual || route.Redirect != redirect {
		s.add("--tls", mode, "--tls "+usual)
	}
}
