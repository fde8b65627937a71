package runtime

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

const (
	maxReadable = 1 << 20  // size limit of a file that a template reads
	maxRendered = 32 << 20 // size limit of all rendered templates of a task
)

// rendering is the result of rendering one template, and what was read for it. A rendering that failed has the reads up
// to the failure.
type rendering struct {
	templates.Rendered
	reads         []state.VariableDependency
	readsServices bool
	readsFiles    bool
	refused       bool // a server refused to read a variable
}

// isTemporary reports whether a rendering error can resolve without any change to the template's inputs.
func isTemporary(err error) bool {
	return errors.Is(err, ErrUnavailable) && !errors.Is(err, templates.ErrMissing)
}

// renderer renders the templates of one task from a snapshot of its record.
type renderer struct {
	a     *alloc
	t     *task
	rec   *record
	task  *state.Task
	in    envInput
	env   map[string]string
	scope scope
	files []TaskFile
	size  int // bytes rendered so far
}

func (t *task) renderer() (*renderer, error) {
	rec := t.a.record()
	in, err := t.a.envInput(rec, t.name)
	if err != nil {
		return nil, err
	}
	r := &renderer{a: t.a, t: t, rec: rec, task: in.task, in: in}
	if r.env, err = in.environment(); err != nil {
		return nil, err
	}
	r.scope = newScope(in.node, r.env).forTask(in.task)
	r.files, err = in.templateFiles(t.a.dir, r.scope)
	return r, err
}

// render renders one template.
func (r *renderer) render(ctx context.Context, i int) (out rendering, err error) {
	t := &r.task.Templates[i]
	text := t.EmbeddedTmpl
	if t.SourcePath != "" {
		source, err := r.readFile(t.SourcePath)
		if err != nil {
			return out, fmt.Errorf("template %s: source: %w", t.DestPath, err)
		}
		text = source
	}
	tpl := templates.Template{Text: text, Left: t.LeftDelim, Right: t.RightDelim, Strict: t.ErrMissingKey}
	out.Rendered, err = r.a.r.renderTemplate(ctx, r.rec.Alloc, tpl,
		func(ctx context.Context, function string, args []string) (any, error) {
			return r.read(ctx, t, &out, function, args)
		})
	if r.size += len(out.Text); err == nil && r.size > maxRendered {
		out.Text = nil
		err = fmt.Errorf("the task's templates render more than %d MiB in total", maxRendered>>20)
	}
	if err == nil && t.Envvars {
		if _, err = readEnv(out.Text, t.DestPath); err == nil {
			err = r.checkEnv(i, out.Text)
		}
	}
	if err == nil && r.onlyForPulls(i) {
		out.Rendered = r.withhold(i, out.Text)
	}
	if errors.Is(err, templates.ErrMissing) {
		err = fmt.Errorf("%w: %w", err, ErrUnavailable)
	}
	if err != nil {
		err = fmt.Errorf("template %s: %w", t.DestPath, r.a.redact(err))
		if !errors.Is(err, ErrNotRetryable) && !errors.Is(err, ErrUnavailable) {
			err = fmt.Errorf("%w: %w", err, ErrNotRetryable)
		}
	}
	return out, withoutErrorClass(err)
}

// withoutErrorClass removes the texts of ErrUnavailable and ErrNotRetryable from the message of an error. They tell the
// runner what to do next, and would mislead the author of a template.
func withoutErrorClass(err error) error {
	if err == nil {
		return nil
	}
	classes := strings.NewReplacer(": "+ErrUnavailable.Error(), "", ": "+ErrNotRetryable.Error(), "")
	return redactedError{err, classes.Replace(err.Error())}
}

// read implements the template functions that read data, and records the dependencies in out. It resolves task-specific
// data itself and delegates the rest to Values.
func (r *renderer) read(ctx context.Context, t *state.Template, out *rendering, function string,
	args []string) (any, error) {
	switch function {
	case "env":
		if v, ok := r.env[args[0]]; ok {
			return v, nil
		}
		if isBuiltinEnv(args[0]) {
			if v, ok := r.scope.lookup(args[0]); ok {
				return v, nil
			}
			return nil, nil
		}
	case "file":
		out.readsFiles = true
		return r.readFile(args[0])
	case "variable", "variables":
		return r.readVariables(ctx, out, variableQuery{path: args[0], prefix: function == "variables"})
	case "variableVersion": // a version never changes, so it is no dependency
		return r.readVariables(ctx, &rendering{}, variableQuery{path: templates.WithVersion(args[0], args[1])})
	}
	if isServiceFunction(function) {
		out.readsServices = true
		if r.a.r.cfg.Values == nil {
			return r.t.services.read(r.rec.Alloc, function, args, t.ChangeMode == state.ChangeRestart)
		}
	}
	return r.a.r.values.Read(ctx, r.rec.Alloc, function, args...)
}

// readVariables returns all variables with a prefix, or one variable, or nil if it does not exist.
func (r *renderer) readVariables(ctx context.Context, out *rendering, q variableQuery) (any, error) {
	found, err := r.t.variables.read(ctx, r.rec.Alloc, q)
	if err != nil {
		out.refused = !errors.Is(err, ErrUnavailable)
		out.reads = append(out.reads, state.VariableDependency{Path: q.path, Prefix: q.prefix, Refused: true})
		return nil, err
	}
	out.reads = addDependency(out.reads, q.dependency(found))
	switch {
	case q.prefix:
		return found, nil
	case len(found) == 0:
		return nil, nil
	}
	return &found[0], nil
}

func (r *renderer) readFile(written string) (string, error) {
	rel, err := r.in.resolvePath(r.scope, written, state.TaskPath)
	if err != nil {
		return "", err
	}
	text, err := TaskFile{Root: r.a.dir, Path: rel}.read()
	if err == nil && len(text) > maxReadable {
		err = fmt.Errorf("%s is larger than %d MiB", written, maxReadable>>20)
	}
	return string(text), err
}

// write writes a rendered template.
func (r *renderer) write(i int, text []byte) error {
	mode, err := r.task.Templates[i].Mode()
	if err != nil {
		return err
	}
	if r.task.Templates[i].Directory {
		return r.replaceFileList(i, text)
	}
	if mayBeBindMounted(r.rec.group(), r.scope, r.files[i]) {
		return r.files[i].overwrite(text, mode)
	}
	return r.files[i].write(text, mode)
}

// digests returns a copy of the digests of a task's n templates, with "" for those that are not rendered yet.
func (tr taskRecord) digests(n int) []string {
	all := make([]string, n)
	copy(all, tr.Rendered)
	return all
}

// prepareFiles brings the files of a task that is about to start up to date, with the current values of variables. What
// was read is recorded also when that fails, so that the leader knows which variable the task is waiting for.
func (t *task) prepareFiles(ctx context.Context) error {
	r, err := t.renderer()
	if err != nil || len(r.task.Templates) == 0 {
		return withoutErrorClass(err)
	}
	t.awaitOwnServices(ctx, r)
	t.variables.useLatest(r.rec)
	tr, index := t.record(), r.rec.Alloc.VariablesIndex
	digests := tr.digests(len(r.files))
	reads := tr.readsOf(len(r.files))
	var written []string
	var failure error
	force := r.task.RestartPolicy.RenderTemplates && tr.Runs > 1
	for i := range r.files {
		var wrote bool
		// A change that was recorded may not have reached its file before the agent stopped.
		wrote, failure = r.prepareFile(ctx, i, &digests[i], &reads[i], force, slices.Contains(tr.Changed, i))
		if failure != nil {
			break
		}
		if wrote {
			written = append(written, r.task.Templates[i].DestPath)
		}
	}
	if failure == nil {
		failure = r.writeSecretDirectories()
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	var events []state.TaskEvent
	if len(written) > 0 {
		events = append(events, newCodedEvent(EventTemplate, cause.Rendered, "rendered "+strings.Join(written, ", ")))
	}
	scripts := firstRenderScripts(r.task, tr, digests)
	if len(written) == 0 && slices.Equal(scripts, tr.Changed) && tr.ReadAt == index && sameReads(reads, tr.Reads) {
		return failure
	}
	err = t.a.saveOrFail(ctx, t.change(func(tr *taskRecord) {
		tr.Rendered = digests
		tr.Reads = reads
		tr.Changed = scripts
		tr.ReadAt = index
	}, events...))
	if failure != nil {
		return failure
	}
	return err
}

// prepareFile renders one template for a start and updates its digest and reads. It writes the file if it is missing or
// outdated, or if force is set. With verify, it also compares the file's actual content.
func (r *renderer) prepareFile(ctx context.Context, i int, digest *string, reads *[]state.VariableDependency,
	force, verify bool) (wrote bool, err error) {
	tpl := &r.task.Templates[i]
	usable := *digest != "" && r.readable(i)
	if usable && (tpl.Once || r.keepsPodValues(i)) {
		r.reloadSecrets(ctx, i)
		return false, nil
	}
	out, err := r.render(ctx, i)
	if err != nil {
		if !isTemporary(err) {
			*reads = markFailed(out.reads, *reads)
		}
		if usable {
			return false, nil // start with the existing file; the templateWatcher reports the error
		}
		return false, err
	}
	if wrote = !usable || force || out.Digest != *digest || verify && !r.files[i].hasContent(out.Text); wrote {
		if err := r.write(i, out.Text); err != nil {
			return false, err
		}
	}
	*digest, *reads = out.Digest, out.reads
	if tpl.Once {
		*reads = nil
	}
	return wrote, nil
}

// readable reports whether the file of a template exists and, for environment variables, is valid: the task may have
// written anything there.
func (r *renderer) readable(i int) bool {
	text, err := r.files[i].read()
	if err == nil && r.task.Templates[i].Envvars {
		_, err = readEnv(text, r.files[i].Path)
	}
	if err == nil && r.task.Templates[i].Directory {
		_, err = templates.ParseFileList(text)
	}
	return err == nil
}

// firstRenderScripts returns the templates whose change_script runs after this start: the task's first one, or one
// before which the template has changed without its script having run.
func firstRenderScripts(spec *state.Task, tr taskRecord, digests []string) (scripts []int) {
	before := tr.digests(len(digests))
	for i := range spec.Templates {
		due := tr.State.StartedAt == 0 || digests[i] != before[i] || slices.Contains(tr.Changed, i)
		if s := spec.Templates[i].ChangeScript; s != nil && s.RunOnFirstRender && due {
			scripts = append(scripts, i)
		}
	}
	return scripts
}

// TemplateCommand is the first argument with which the running program is started to render templates, if
// Config.ConfineTemplates is set. The program must then call TemplateMain and nothing else.
const TemplateCommand = templates.Command

// renderTimeout limits a rendering in the agent's process, and each read of a rendering in a child process.
const renderTimeout = 30 * time.Second

// TemplateMain is the entry point of the child process that renders templates. It returns the exit code.
func TemplateMain() int {
	return templates.Main(reflect.TypeFor[[]ServiceInstance](), reflect.TypeFor[[]ServiceEntry]())
}

// renderTemplate renders a template of an allocation. It returns ErrUnavailable if the caller should retry.
func (r *Runner) renderTemplate(ctx context.Context, a *state.Alloc, t templates.Template,
	read func(ctx context.Context, function string, args []string) (any, error),
) (templates.Rendered, error) {
	if !r.cfg.ConfineTemplates {
		ctx, cancel := context.WithTimeout(ctx, renderTimeout)
		defer cancel()
		return t.Render(ctx, func(function string, args ...string) (any, error) { return read(ctx, function, args) })
	}
	owner := templates.Owner{Namespace: a.Namespace, Job: a.JobID}
	out, err := r.templates.Render(ctx, owner, t, func(function string, args ...string) (any, error) {
		ctx, cancel := context.WithTimeout(ctx, renderTimeout)
		defer cancel()
		return read(ctx, function, args)
	})
	if errors.Is(err, templates.ErrWorker) || errors.Is(err, templates.ErrSlowReads) {
		err = fmt.Errorf("%w: %w", err, ErrUnavailable)
	}
	return out, err
}
