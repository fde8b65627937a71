package conceal

import (
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// plainOptions are the options of a container that cannot hold a password. All others are hidden.
var plainOptions = []string{
	"image", "ports", "volumes", "work_dir", "hostname", "cap_add", "cap_drop", "network_mode", "security_opt",
}

var (
	// secretReference matches a value that only names an item of a variable.
	secretReference = regexp.MustCompile(`^\$\{secret\.[\w-]+\.[\w.-]+}$`)
	// secretTemplate matches the templates of a secret block, which only name a variable and its items.
	secretTemplate = regexp.MustCompile(`^(?:\{\{ (?:nomadVar|droverSecretEnv\w*) [\w "/.|-]+}}\s*)+$`)
)

// Covers reports whether a stored job, which may be nil, is from a Compose project or from `drover deploy`.
func Covers(snap *state.Snapshot, j *state.Job) bool {
	if j == nil {
		return false
	}

	isService := func(t state.Task) bool { return t.Config["docker_defaults"] == true }
	hasService := func(g state.TaskGroup) bool { return slices.ContainsFunc(g.Tasks, isService) }
	if slices.ContainsFunc(j.TaskGroups, hasService) {
		return true
	}

	origin := snap.Release(j).Origin // a conversion can predate that option
	return origin == state.FromCompose || origin == state.FromConverted || origin == state.FromDeploy
}

// Job returns a job without its free-form values.
func Job(j *state.Job) *state.Job {
	shown := *j
	shown.TaskGroups = each(j.TaskGroups, func(g state.TaskGroup) state.TaskGroup {
		g.Tasks, g.Services, g.Volumes = each(g.Tasks, task), each(g.Services, service), eachValue(g.Volumes, volume)
		return g
	})
	return &shown
}

func task(t state.Task) state.Task {
	config := eachValue(t.Config, option)
	for _, name := range plainOptions {
		if value, set := t.Config[name]; set {
			config[name] = value
		}
	}
	t.Config, t.Env, t.Meta = config, eachValue(t.Env, envValue), Labels(t.Meta)

	t.Services, t.Templates, t.Probes = each(t.Services, service), each(t.Templates, template), each(t.Probes, probe)
	t.Artifacts = each(t.Artifacts, artifact)
	t.Actions = each(t.Actions, func(a state.Action) state.Action {
		a.Command, a.Args = text(a.Command), words(a.Args)
		return a
	})
	t.PreStop = edited(t.PreStop, func(p *state.PreStop) { p.Command, p.Args = text(p.Command), words(p.Args) })
	t.BeforeDeploy = edited(t.BeforeDeploy, func(b *state.BeforeDeploy) { b.Command = text(b.Command) })
	return t
}

// option hides a value of a driver's configuration. It keeps numbers and switches, except as words of a command.
func option(value any) any {
	switch value := value.(type) {
	case string:
		return text(value)
	case []string:
		return words(value)
	case map[string]any:
		return eachValue(value, option)
	case []any:
		isWord := func(element any) bool { _, isBlock := element.(map[string]any); return !isBlock }
		if slices.ContainsFunc(value, isWord) {
			return []any{api.Hidden}
		}
		return each(value, option)
	}
	return value
}

func envValue(value string) string {
	if secretReference.MatchString(value) {
		return value
	}
	return text(value)
}

func template(t state.Template) state.Template {
	if !secretTemplate.MatchString(t.EmbeddedTmpl) {
		t.EmbeddedTmpl = text(t.EmbeddedTmpl)
	}
	t.ChangeScript = edited(t.ChangeScript, func(s *state.TemplateScript) {
		s.Command, s.Args = text(s.Command), words(s.Args)
	})
	return t
}

func artifact(a state.Artifact) state.Artifact {
	a.GetterSource = text(a.GetterSource)
	a.GetterOptions, a.GetterHeaders = eachValue(a.GetterOptions, text), eachValue(a.GetterHeaders, text)
	return a
}

func volume(r state.VolumeRequest) state.VolumeRequest {
	r.MountOptions = edited(r.MountOptions, func(o *state.CSIMountOptions) { o.MountFlags = words(o.MountFlags) })
	return r
}

func probe(p state.Probe) state.Probe {
	p.Command, p.Args = text(p.Command), words(p.Args)
	p.Path, p.Header = withoutQuery(p.Path), headers(p.Header)
	return p
}

func service(s state.Service) state.Service {
	s.Tags, s.CanaryTags = Tags(s.Tags), Tags(s.CanaryTags)
	s.Meta, s.CanaryMeta = Labels(s.Meta), Labels(s.CanaryMeta)
	s.Checks = each(s.Checks, func(c state.ServiceCheck) state.ServiceCheck {
		c.Command, c.Args, c.Body = text(c.Command), words(c.Args), text(c.Body)
		c.Path, c.Header = withoutQuery(c.Path), headers(c.Header)
		return c
	})
	return s
}

func headers(all map[string][]string) map[string][]string {
	shown := eachValue(all, words)
	for name, values := range all {
		if strings.EqualFold(name, "Host") {
			shown[name] = values
		}
	}
	return shown
}

func withoutQuery(path string) string {
	if before, _, found := strings.Cut(path, "?"); found {
		return before + "?" + api.Hidden
	}
	return path
}

// Diff is like state.DiffJobs for the results of Job, but also lists the hidden values that have changed.
func Diff(before, after *state.Job) []state.DiffLine {
	lines, isListed, isShown := state.DiffJobs(Job(before), Job(after)), map[string]bool{}, map[string]bool{}
	for _, line := range lines {
		isListed[line.Path] = true
	}
	for _, line := range state.DiffJobs(nil, Job(after)) { // a path can contain a value, such as an artifact's URL
		isShown[line.Path] = true
	}

	for _, line := range state.DiffJobs(before, after) {
		if isShown[line.Path] && !isListed[line.Path] {
			lines = append(lines, state.DiffLine{Path: line.Path, Old: text(line.Old), New: text(line.New)})
		}
	}
	slices.SortFunc(lines, func(a, b state.DiffLine) int { return strings.Compare(a.Path, b.Path) })
	return lines
}

func text(value string) string {
	if value == "" {
		return ""
	}
	return api.Hidden
}

func words(list []string) []string {
	if len(list) == 0 {
		return list
	}
	return []string{api.Hidden}
}

func each[T any](list []T, hide func(T) T) []T {
	shown := slices.Clone(list)
	for i := range shown {
		shown[i] = hide(shown[i])
	}
	return shown
}

func eachValue[T any](values map[string]T, hide func(T) T) map[string]T {
	if values == nil {
		return nil
	}

	shown := make(map[string]T, len(values))
	for key, value := range values {
		shown[key] = hide(value)
	}
	return shown
}

// edited returns a changed copy of an optional block.
func edited[T any](block *T, hide func(*T)) *T {
	if block == nil {
		return nil
	}

	shown := *block
	hide(&shown)
	return &shown
}
