package state

import (
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"
)

// What happens to a task when a file that was rendered for it changes.
const (
	ChangeRestart = "restart"
	ChangeSignal  = "signal"
	ChangeScript  = "script"
	ChangeNoop    = "noop"
)

// Template is a file that the node renders for a task. Its text is EmbeddedTmpl, or in the file SourcePath.
type Template struct {
	SourcePath    string              `json:",omitempty"`
	DestPath      string              // see TaskPath
	EmbeddedTmpl  string              `json:",omitempty"`
	ChangeMode    string              // one of the Change constants
	ChangeSignal  string              `json:",omitempty"` // of ChangeSignal: "SIGHUP"
	ChangeScript  *TemplateScript     `json:",omitempty"` // of ChangeScript
	Splay         time.Duration       // longest wait before the task is told
	Perms         string              // octal: "0644"
	Uid           *int                `json:",omitempty"` // nil or negative: the task's user
	Gid           *int                `json:",omitempty"` // the same
	LeftDelim     string              `json:",omitempty"`
	RightDelim    string              `json:",omitempty"`
	Envvars       bool                `json:",omitempty"` // its lines are variables of the task's environment
	Once          bool                `json:",omitempty"` // changes are of no interest
	ErrMissingKey bool                `json:",omitempty"`
	Wait          *TemplateQuiescence `json:",omitempty"`
}

// TemplateScript is a command that runs in the task.
type TemplateScript struct {
	Command          string
	Args             []string `json:",omitempty"`
	Timeout          time.Duration
	FailOnError      bool `json:",omitempty"` // the task has failed when the script does
	RunOnFirstRender bool `json:",omitempty"` // not for changes only
}

// TemplateQuiescence has changes that follow each other count as one.
type TemplateQuiescence struct {
	Min time.Duration // without another change
	Max time.Duration // at most, however many there are; 0 means four times Min
}

const (
	maxTemplates = 100
	maxPerms     = 0o7777
)

// taskDirs are the directories of a task, by the variables that hold their paths.
func taskDirs() map[string]string {
	return map[string]string{"TASK_DIR": "local", "SECRETS_DIR": "secrets", "ALLOC_DIR": "alloc"}
}

// TaskPath reads the path of a file as job files write it: "local/x", "/secrets/x", "${NOMAD_ALLOC_DIR}/x". dir is
// local, secrets or alloc, and rest is the path within. Any other path is below the task's own directory, of which a
// container sees what its job mounts; dir is "" then.
func TaskPath(written string) (dir, rest string, err error) {
	dir, rest, err = taskPlace(written)
	if err == nil && (rest == "" || strings.HasSuffix(written, "/")) {
		return "", "", fmt.Errorf("must name a file, %q is a directory", truncate(written, maxNameBytes))
	}
	return dir, rest, err
}

// TaskDir is TaskPath for a directory, whose rest may be "": "local/".
func TaskDir(written string) (dir, rest string, err error) {
	dir, rest, err = taskPlace(written)
	if err == nil && dir == "" && rest == "" {
		return "", "", fmt.Errorf("must be a directory within the task's, such as local/, not %q",
			truncate(written, maxNameBytes))
	}
	return dir, rest, err
}

func taskPlace(written string) (dir, rest string, err error) {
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
	whole := strings.TrimPrefix(path.Clean("/"+p), "/")
	if dir, rest, _ = strings.Cut(whole, "/"); dir != "local" && dir != "secrets" && dir != "alloc" {
		dir, rest = "", whole
	}
	switch {
	case written == "":
		return "", "", errors.New("must not be empty")
	case strings.HasPrefix(path.Clean(p), ".."):
		return "", "", fmt.Errorf("must be in the task's directory, such as local/app.conf, not %q",
			truncate(written, maxNameBytes))
	case strings.ContainsRune(rest, 0):
		return "", "", errors.New("must not hold a NUL byte")
	}
	return dir, rest, nil
}

// Mode is the file's permissions.
func (t *Template) Mode() (uint32, error) {
	n, err := strconv.ParseUint(t.Perms, 8, 32)
	if err != nil || n > maxPerms {
		return 0, fmt.Errorf("must be an octal number such as 0644, is %q", truncate(t.Perms, maxNameBytes))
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
			v.refuse(at+".destination", "%v", err)
		case seen[to]:
			v.refuse(at+".destination", "another template of the task writes %s already", to)
		default:
			seen[to] = true
		}
		v.template(t, at)
	}
}

func (v validation) template(t *Template, at string) {
	switch {
	case t.SourcePath != "" && t.EmbeddedTmpl != "":
		v.refuse(at, "data and source exclude each other")
	case t.SourcePath == "" && t.EmbeddedTmpl == "":
		v.refuse(at, "has no text; write data, or source")
	case t.SourcePath != "":
		const instead = `for a file beside the job file write data = file("…")`
		if dir, _, err := TaskPath(t.SourcePath); err != nil {
			v.refuse(at+".source", "%v; %s", err, instead)
		} else if dir == "" {
			v.refuse(at+".source", "must be in local/, secrets/ or alloc/; %s", instead)
		}
	}
	if _, err := t.Mode(); err != nil {
		v.refuse(at+".perms", "%v", err)
	}
	if t.Splay < 0 {
		v.refuse(at+".splay", "must not be negative, is %s", t.Splay)
	}
	if w := t.Wait; w != nil && (w.Min < 0 || w.Max < 0 || w.Max > 0 && w.Max < w.Min) {
		v.refuse(at+".wait", "max must be at least min, and neither negative; they are %s and %s", w.Max, w.Min)
	}
	v.change(t, at)
}

func (v validation) change(t *Template, at string) {
	switch t.ChangeMode {
	case ChangeRestart, ChangeNoop:
	case ChangeSignal:
		if !KnownSignal(t.ChangeSignal) {
			v.refuse(at+".change_signal", "%q is not a signal; write SIGHUP, SIGUSR1 …", t.ChangeSignal)
		}
		if t.Envvars {
			v.refuse(at+".change_mode", `a signal changes no environment; with env write "restart" or "noop"`)
		}
	case ChangeScript:
		if t.ChangeScript == nil || t.ChangeScript.Command == "" {
			v.refuse(at+".change_script", `change_mode "script" needs a change_script with a command`)
		} else if t.ChangeScript.Timeout <= 0 {
			v.refuse(at+".change_script.timeout", "must be more than 0, is %s", t.ChangeScript.Timeout)
		}
	default:
		v.refuse(at+".change_mode", "must be %q, %q, %q or %q, is %q", ChangeRestart, ChangeSignal, ChangeScript,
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
