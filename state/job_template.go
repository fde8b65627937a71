package state

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Change modes, which determine what happens to a task when a rendered file changes.
const (
	ChangeRestart = "restart"
	ChangeSignal  = "signal"
	ChangeScript  = "script"
	ChangeNoop    = "noop"
)

// Template is a file that the node renders for a task, from EmbeddedTmpl or from the file at SourcePath.
type Template struct {
	SourcePath    string              `json:",omitempty" diff:"source"`
	DestPath      string              `diff:"destination,label,quoted"` // see TaskPath
	EmbeddedTmpl  string              `json:",omitempty" diff:"data"`
	ChangeMode    string              // one of the Change constants
	ChangeSignal  string              `json:",omitempty"` // signal name, such as "SIGHUP"
	ChangeScript  *TemplateScript     `json:",omitempty"` // for the script change mode
	Splay         time.Duration       // maximum random delay before the change is applied
	Perms         string              // octal: "0644"
	Uid           *int                `json:",omitempty"` // nil or negative: the task's user
	Gid           *int                `json:",omitempty"` // like Uid
	LeftDelim     string              `json:",omitempty" diff:"left_delimiter"`
	RightDelim    string              `json:",omitempty" diff:"right_delimiter"`
	Envvars       bool                `json:",omitempty" diff:"env"` // load the file as environment variables
	Once          bool                `json:",omitempty"`            // render once and ignore changes
	ErrMissingKey bool                `json:",omitempty" diff:"error_on_missing_key"`
	Wait          *TemplateQuiescence `json:",omitempty"`

	// Directory is set if the template renders a list of files, which the node writes to the task's secrets directory
	// before each start. From level 5 on.
	Directory bool `json:",omitempty"`
}

// TemplateScript is a command that runs in the task.
type TemplateScript struct {
	Command          string
	Args             []string `json:",omitempty"`
	Timeout          time.Duration
	FailOnError      bool `json:",omitempty"` // fail the task if the script fails
	RunOnFirstRender bool `json:",omitempty"` // also run after the first render
}

// TemplateQuiescence coalesces changes that occur in quick succession.
type TemplateQuiescence struct {
	Min time.Duration // time to wait for further changes
	Max time.Duration // maximum total wait; 0 means four times Min
}

const (
	maxTemplates       = 5000
	maxTemplatesLevel5 = 100
	maxPerms           = 0o7777
)

// templateFeature is the part of DockerFeature that large ConfigMaps need.
func (t *Task) templateFeature() string {
	isCompressed := func(t Template) bool {
		return strings.HasPrefix(t.EmbeddedTmpl, "{{ droverGunzip ") && (t.LeftDelim == "" || t.LeftDelim == "{{")
	}

	switch {
	case len(t.Templates) > maxTemplatesLevel5:
		return fmt.Sprintf("more than %d templates", maxTemplatesLevel5)
	case slices.ContainsFunc(t.Templates, isCompressed):
		return "a compressed template"
	}
	return ""
}

// taskDirs maps environment variable names, without their prefix, to the task directories that they point to.
func taskDirs() map[string]string {
	return map[string]string{"TASK_DIR": "local", "SECRETS_DIR": "secrets", "ALLOC_DIR": "alloc"}
}

// TaskPath parses a file path from a job file, such as "local/x", "/secrets/x" or "${NOMAD_ALLOC_DIR}/x". dir is local,
// secrets or alloc, and rest is the path within it. For any other path dir is "", and rest is relative to the task
// directory, which a container sees only if its job mounts it.
func TaskPath(written string) (dir, rest string, err error) {
	dir, rest, err = parseTaskPath(written)
	if err == nil && (rest == "" || strings.HasSuffix(written, "/")) {
		return "", "", fmt.Errorf("must be a file, but %q is a directory", truncate(written, maxNameBytes))
	}
	return dir, rest, err
}

// TaskDir is like TaskPath, but for a directory. rest may be "", as for "local/".
func TaskDir(written string) (dir, rest string, err error) {
	dir, rest, err = parseTaskPath(written)
	if err == nil && dir == "" && rest == "" {
		return "", "", fmt.Errorf("must be a subdirectory of the task directory, such as local/, got %q",
			truncate(written, maxNameBytes))
	}
	return dir, rest, err
}

func parseTaskPath(written string) (dir, rest string, err error) {
	p := written
	for name, dir := range taskDirs() {
		for _, prefix := range []string{"NOMAD_", "DROVER_"} {
			for _, form := range []string{"${%s}", "${env.%s}", `${env["%s"]}`} {
				if after, ok := strings.CutPrefix(p, fmt.Sprintf(form, prefix+name)); ok {
					p = dir + "/" + after
				}
			}
		}
	}
	if clean := path.Clean(p); clean == "../alloc" || strings.HasPrefix(clean, "../alloc/") {
		p = strings.TrimPrefix(clean, "../") // on the node, the shared directory is next to the task directory
	}
	whole := strings.TrimPrefix(path.Clean("/"+p), "/")
	if dir, rest, _ = strings.Cut(whole, "/"); dir != "local" && dir != "secrets" && dir != "alloc" {
		dir, rest = "", whole
	}
	switch {
	case written == "":
		return "", "", errors.New("must not be empty")
	case strings.HasPrefix(path.Clean(p), ".."):
		return "", "", fmt.Errorf("must be within the task directory, such as local/app.conf, got %q",
			truncate(written, maxNameBytes))
	case strings.ContainsRune(rest, 0):
		return "", "", errors.New("must not contain a NUL byte")
	}
	return dir, rest, nil
}

// Mode returns the file's permission bits.
func (t *Template) Mode() (uint32, error) {
	n, err := strconv.ParseUint(t.Perms, 8, 32)
	if err != nil || n > maxPerms {
		return 0, fmt.Errorf("must be an octal number such as 0644, got %q", truncate(t.Perms, maxNameBytes))
	}
	return uint32(n), nil
}

func (v validation) templates(all []Template) {
	v.atMost("template", len(all), maxTemplates)
	seen := map[string]bool{}
	for i := range all[:min(len(all), maxTemplates)] {
		t, at := &all[i], fmt.Sprintf("template[%d]", i)
		dir, rest, err := TaskPath(t.DestPath)
		switch to := dir + "/" + rest; {
		case err != nil:
			v.errorf(at+".destination", "%v", err)
		case seen[to]:
			v.errorf(at+".destination", "another template of the task already writes to %s", to)
		default:
			seen[to] = true
		}
		v.template(t, at)
	}
}

func (v validation) template(t *Template, at string) {
	switch {
	case t.SourcePath != "" && t.EmbeddedTmpl != "":
		v.errorf(at, "data and source are mutually exclusive")
	case t.SourcePath == "" && t.EmbeddedTmpl == "":
		v.errorf(at, "must set data or source")
	case t.SourcePath != "":
		const advice = `for a file next to the job file, use data = file("…")`
		if dir, _, err := TaskPath(t.SourcePath); err != nil {
			v.errorf(at+".source", "%v; %s", err, advice)
		} else if dir == "" {
			v.errorf(at+".source", "must be in local/, secrets/ or alloc/; %s", advice)
		}
	}
	if _, err := t.Mode(); err != nil {
		v.errorf(at+".perms", "%v", err)
	}
	if t.Splay < 0 {
		v.errorf(at+".splay", "must not be negative, got %s", t.Splay)
	}
	if w := t.Wait; w != nil && (w.Min < 0 || w.Max < 0 || w.Max > 0 && w.Max < w.Min) {
		v.errorf(at+".wait", "max must be at least min and neither may be negative, got max %s and min %s", w.Max,
			w.Min)
	}
	if t.Directory && (t.Envvars || t.ChangeMode != ChangeRestart) {
		v.errorf(at, "the template of a secret's directory must restart the task, and cannot set env")
	}
	v.change(t, at)
}

func (v validation) change(t *Template, at string) {
	switch t.ChangeMode {
	case ChangeRestart, ChangeNoop:
	case ChangeSignal:
		if !KnownSignal(t.ChangeSignal) {
			v.errorf(at+".change_signal", "%q is not a valid signal; use a name such as SIGHUP or SIGUSR1",
				t.ChangeSignal)
		}
		if t.Envvars {
			v.errorf(at+".change_mode", `a signal cannot update the environment; with env, use "restart" or "noop"`)
		}
	case ChangeScript:
		if t.ChangeScript == nil || t.ChangeScript.Command == "" {
			v.errorf(at+".change_script", `change_mode "script" requires a change_script block with a command`)
		} else if t.ChangeScript.Timeout <= 0 {
			v.errorf(at+".change_script.timeout", "must be greater than 0, got %s", t.ChangeScript.Timeout)
		}
	default:
		v.errorf(at+".change_mode", "must be %q, %q, %q or %q, got %q", ChangeRestart, ChangeSignal, ChangeScript,
			ChangeNoop, t.ChangeMode)
	}
}

// usesTemplates reports whether a job needs level 3 for its templates.
func (j *Job) usesTemplates() bool {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if g.RestartPolicy.RenderTemplates {
			return true
		}
		for k := range g.Tasks {
			if t := &g.Tasks[k]; len(t.Templates) > 0 || t.RestartPolicy.RenderTemplates {
				return true
			}
		}
	}
	return false
}
