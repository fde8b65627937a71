package jobcheck

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// Check validates a job whose network modes are not resolved yet.
func Check(job *state.Job) (problems, warnings []*state.FieldError) {
	return checkTasks(job.WithPrivateNetworks())
}

// CheckResolved validates a job whose network modes are resolved. All problems are joined into one error.
func CheckResolved(job *state.Job) (warnings []string, err error) {
	problems, found := checkTasks(job)
	if len(problems) > 0 {
		return nil, fmt.Errorf("%w: %w", state.ErrInvalid, joinFields(problems))
	}
	for _, w := range found {
		warnings = append(warnings, w.Error())
	}
	return warnings, nil
}

func checkTasks(job *state.Job) (problems, warnings []*state.FieldError) {
	const maxProblems = 100 // more would not be shown

	warnings = checkVariables(job)
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		warnings = append(warnings, checkNetwork(g)...)
		for j := range g.Tasks {
			if len(problems) > maxProblems {
				return problems, warnings
			}
			f := findings{group: g, task: &g.Tasks[j]}
			f.checkSecrets()
			switch state.CanonicalDriver(f.task.Driver) {
			case "containerd":
				f.checkContainer()
			case "exec":
				f.rejectContainerMounts()
				for _, p := range taskconfig.CheckExec(f.task.Config) {
					f.reject("config."+p.Key, "%s", p.Text)
				}
				for _, w := range taskconfig.ExecWarnings(f.task.Config) {
					f.warn("config."+w.Key, "%s", w.Text)
				}
			}
			problems = append(problems, f.problems...)
			warnings = append(warnings, f.warnings...)
		}
	}
	return problems, warnings
}

// findings collects the problems and warnings of one task.
type findings struct {
	group              *state.TaskGroup
	task               *state.Task
	problems, warnings []*state.FieldError
}

func (f *findings) fieldError(field, format string, args ...any) *state.FieldError {
	return &state.FieldError{Group: f.group.Name, Task: f.task.Name, Field: field,
		Problem: fmt.Sprintf(format, args...)}
}

func (f *findings) reject(field, format string, args ...any) {
	f.problems = append(f.problems, f.fieldError(field, format, args...))
}

func (f *findings) warn(field, format string, args ...any) {
	f.warnings = append(f.warnings, f.fieldError(field, format, args...))
}

func (f *findings) checkContainer() {
	t := f.task
	problems, warnings := taskconfig.CheckConfig(t.Config, portLabels(f.group), f.group.Shares(t))
	for _, p := range problems {
		f.reject("config."+p.Key, "%s", p.Text)
	}
	for _, w := range warnings {
		f.warn("config."+w.Key, "%s", w.Text)
	}
	if hard, ok := t.Config["memory_hard_limit"].(float64); ok && hard > 0 && int(hard) < t.Resources.MemoryMB {
		f.reject("config.memory_hard_limit", "%.0f MiB is below resources.memory, %d MiB", hard, t.Resources.MemoryMB)
	}
	f.checkEnvironment()
	for _, m := range t.VolumeMounts {
		if err := taskconfig.CheckDestination(m.Destination); err != nil {
			f.reject("volume_mount."+m.Volume+".destination", "%v", err)
		}
	}
	for i := range t.Templates {
		dir, rest, err := state.TaskPath(t.Templates[i].DestPath)
		if err == nil && dir == "" && !t.Templates[i].Envvars && !taskconfig.Sees(t.Config, rest) {
			f.warn(fmt.Sprintf("template[%d].destination", i),
				"%s is not visible in the container; use local/%s, or mount it with volumes", rest, rest)
		}
	}
	if text := unmappedPortWarning(f.group, t); text != "" {
		f.warn("config.ports", "%s", text)
	}
}

func (f *findings) rejectContainerMounts() {
	for _, m := range f.task.VolumeMounts {
		if m.SubPath != "" {
			f.reject("volume_mount."+m.Volume+".sub_path", "is supported only for containers; mount the whole volume")
		}
		if m.CopyFromImage != nil && *m.CopyFromImage {
			f.reject("volume_mount."+m.Volume+".copy_from_image", "is supported only for containers; remove it")
		}
	}
}

// readsSecret matches the template functions that read secrets.
var readsSecret = regexp.MustCompile(`\{\{[^}]*\b(nomadVar|secret)\s+["($]`)

// checkSecrets warns about templates that write secrets to the node's disk, unless they are meant for a volume.
func (f *findings) checkSecrets() {
	for i, t := range f.task.Templates {
		dir, rest, err := state.TaskPath(t.DestPath)
		copied := slices.ContainsFunc(f.task.VolumeMounts, func(m state.VolumeMount) bool {
			return m.CopyFrom != "" && strings.HasPrefix(t.DestPath+"/", m.CopyFrom+"/")
		})
		if err == nil && dir != "secrets" && !copied && readsSecret.MatchString(t.EmbeddedTmpl) {
			f.warn(fmt.Sprintf("template[%d].destination", i),
				"the variable's values are written to the node's disk; use secrets/%s to keep them in memory", rest)
		}
	}
}

// shellVariable matches a shell-style reference to an environment variable.
var shellVariable = regexp.MustCompile(`(?:^|[^$])\$\{([A-Z_][A-Z0-9_]*)\}`)

// keysWith returns the sorted keys whose values contain one of parts.
func keysWith(m map[string]string, parts ...string) (keys []string) {
	for key, value := range m {
		if slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(value, part) }) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// checkEnvironment warns about references to other environment variables, which are not expanded for a container.
func (f *findings) checkEnvironment() {
	if expand := f.task.ExpandEnv; expand != nil && !*expand {
		return
	}

	for _, name := range keysWith(f.task.Env, "${") {
		for _, m := range shellVariable.FindAllStringSubmatch(f.task.Env[name], -1) {
			if other := m[1]; !strings.HasPrefix(other, "NOMAD_") && !strings.HasPrefix(other, "DROVER_") {
				f.warn("env."+name, "${%s} is not expanded; to use a variable from your shell, write env(%q)",
					other, other)
			}
		}
	}
}

func joinFields(list []*state.FieldError) error {
	errs := make([]error, len(list))
	for i, f := range list {
		errs[i] = f
	}
	return errors.Join(errs...)
}
