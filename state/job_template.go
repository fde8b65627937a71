package state

import (
	"errors"
	"fmt"
	"maps"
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
	maxTemplates = 100
	maxPerms     = 0o7777
)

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

// NetCatalog describes the instances of a service to templates, beyond what is needed to send traffic to them.
type NetCatalog struct {
	Details []InstanceDetails // without duplicates
	Unready []Endpoint        `json:",omitempty"` // the instances that are registered, but not ready
	Digest  uint64            // hash of the other fields, and of the endpoints' Details and HostPort
}

// InstanceDetails is the part of a service instance that the allocations of a group usually have in common.
type InstanceDetails struct {
	JobID, Group string
	Task         string            `json:",omitempty"`
	PortLabel    string            `json:",omitempty"`
	Meta         map[string]string `json:",omitempty"`
	// Address is set if the instance is registered there, with its HostPort, instead of at the endpoint's address.
	Address        string          `json:",omitempty"`
	Checks         []InstanceCheck `json:",omitempty"`
	Weight, Warned int             `json:",omitempty"` // the service's weights; 0 means 1
	Ordered        bool            `json:",omitempty"` // its index resolves in DNS even if it is not ready
}

// InstanceCheck is the status of a health check of a service instance.
type InstanceCheck struct{ Name, Type, Status string }

// registered reports whether an instance that is not ready is listed nevertheless, so that peers find each other before
// their checks pass. As in Nomad, the service of a task is registered only once the task has started, unless
// its group is ordered.
func (s *Snapshot) registered(o *Offer) bool {
	if !o.IsToRun() || s.Node(o.NodeID) == nil || !s.nodeMayBeUp(o.NodeID) {
		return false
	}
	if o.Service.TaskName == "" || s.Ordered(o.Alloc) || slices.ContainsFunc(o.Group.Services, func(v Service) bool {
		return v.Name == o.Service.Name
	}) {
		return true
	}
	t := o.TaskStates.withoutTimes(o.Service.TaskName)
	return t != nil && t.State != TaskDead && (t.State == TaskRunning || t.Restarting || t.Restarts > 0)
}

// catalogBuilder builds the NetCatalog of one service.
type catalogBuilder struct {
	snap    *Snapshot
	catalog NetCatalog
	checks  map[*TaskGroup][]GroupCheck
	known   map[uint64]int // index into catalog.Details by hash
	sum     *hasher
}

// add adds an instance, and sets the fields of its endpoint that belong to the catalog.
func (b *catalogBuilder) add(o *Offer, e *Endpoint) {
	if b.sum == nil {
		b.sum, b.known, b.checks = newHasher(), map[uint64]int{}, map[*TaskGroup][]GroupCheck{}
	}
	d := b.details(o, e)
	hash := d.hash()
	if _, ok := b.known[hash]; !ok {
		b.known[hash] = len(b.catalog.Details)
		b.catalog.Details = append(b.catalog.Details, d)
	}
	e.Details = b.known[hash]
	b.sum.numbers(int(hash), e.HostPort)
	if e.Routes != "" {
		b.sum.texts(e.Routes)
	}
	if e.NoUpstreams {
		b.sum.texts("no upstreams")
	}
	if o.Why != "" {
		b.catalog.Unready = append(b.catalog.Unready, *e)
	}
}

// details returns the details of an instance, and sets e.HostPort.
func (b *catalogBuilder) details(o *Offer, e *Endpoint) InstanceDetails {
	v := o.Service
	d := InstanceDetails{JobID: o.JobID, Group: o.TaskGroup, Task: v.TaskName, PortLabel: v.PortLabel}
	d.Ordered = b.snap.Ordered(o.Alloc)
	if v.Weights != nil {
		d.Weight, d.Warned = v.Weights.Passing, v.Weights.Warning
	}
	if p := o.Port(); p != nil && e.Slot > 0 {
		e.HostPort = p.HostPort
	}
	ip, _ := o.Where()
	otherNetwork := e.Slot == 0 && ip != "" && ip != b.snap.Node(o.NodeID).HostIP
	advertised := v.Address != "" || v.AddressMode == "host" && e.Slot > 0 || otherNetwork
	if advertised || len(v.Meta)+len(v.CanaryMeta) > 0 {
		r := b.snap.Registration(o)
		d.Meta = r.Meta
		if advertised {
			d.Address, e.HostPort = r.Address, r.Port
		}
	}
	if _, ok := b.checks[o.Group]; !ok {
		b.checks[o.Group] = o.Group.Checks()
	}
	for _, c := range b.checks[o.Group] {
		if c.belongsTo(v) {
			status, _ := c.statusIn(o.Alloc)
			if status != CheckPassing && status != CheckWarning {
				status = CheckCritical
			}
			d.Checks = append(d.Checks, InstanceCheck{Name: c.Name, Type: c.Type, Status: status})
		}
	}
	return d
}

func (d *InstanceDetails) hash() uint64 {
	h := newHasher()
	h.texts(d.JobID, d.Group, d.Task, d.PortLabel, d.Address)
	h.numbers(d.Weight, d.Warned, len(d.Meta))
	if d.Ordered {
		h.texts("ordered")
	}
	for _, key := range slices.Sorted(maps.Keys(d.Meta)) {
		h.texts(key, d.Meta[key])
	}
	for _, c := range d.Checks {
		h.texts(c.Name, c.Type, c.Status)
	}
	return h.Sum64()
}

// finish returns the catalog, or nil if it has no instances.
func (b *catalogBuilder) finish(k ServiceKey) *NetCatalog {
	if b.sum == nil {
		return nil
	}
	c := b.catalog
	c.Digest = b.sum.Sum64() + (&NetService{Namespace: k.Namespace, Name: k.Name, Endpoints: c.Unready}).Digest()
	return &c
}
