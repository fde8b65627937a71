package runtime

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-envparse"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/templates"
	"github.com/drover-io/drover/state"
)

const (
	renderTimeout = 30 * time.Second
	maxReadable   = 1 << 20 // bytes of a file that a template reads
)

// TaskFile is a file that was rendered for a task.
type TaskFile struct {
	Root     string // the allocation's directory
	Path     string // below Root
	UID, GID int    // of its owner; -1 is the user that the task runs as

	downloaded bool // it is an artifact, perhaps a directory
}

// place is where a path of a job file leads, below the allocation's directory.
func (in envInput) place(s scope, written string, read func(string) (dir, rest string, err error)) (string, error) {
	dir, rest := "", ""
	short, err := s.expand(written)
	if err == nil {
		for _, d := range [][2]string{{in.spec.Dirs.Local, localName}, {in.spec.Dirs.Secrets, secretsName},
			{in.spec.Dirs.Alloc, sharedName}} { // as tasks outside containers see them
			if below, ok := strings.CutPrefix(short, d[0]+"/"); ok {
				short = d[1] + "/" + below
				break
			}
		}
		dir, rest, err = read(short)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w: %w", written, err, ErrNotRetryable)
	}
	if dir == sharedName {
		return path.Join(dir, rest), nil
	}
	return path.Join(in.task.Name, dir, rest), nil
}

// files are those that templates make for the task, in the order of the templates.
func (in envInput) files(root string, s scope) ([]TaskFile, error) {
	files := make([]TaskFile, len(in.task.Templates))
	for i := range in.task.Templates {
		t := &in.task.Templates[i]
		rel, err := in.place(s, t.DestPath, state.TaskPath)
		if err != nil {
			return nil, fmt.Errorf("template: destination %w", err)
		}
		files[i] = TaskFile{Root: root, Path: rel, UID: idOf(t.Uid), GID: idOf(t.Gid)}
	}
	return files, nil
}

func idOf(id *int) int {
	if id == nil || *id < 0 {
		return -1
	}
	return *id
}

// readTemplates adds what templates have made for the task, as far as they have been rendered.
func (in *envInput) readTemplates(root string) error {
	if len(in.task.Templates) == 0 {
		return nil
	}
	env, err := in.environment()
	if err != nil {
		return err
	}
	files, err := in.files(root, newScope(in.node, env))
	if err != nil {
		return err
	}
	in.spec.Files, in.rendered = files, map[string]string{}
	for i := range in.task.Templates {
		if !in.task.Templates[i].Envvars {
			continue
		}
		text, err := files[i].read()
		if errors.Is(err, fs.ErrNotExist) {
			continue // it is about to be
		}
		if err != nil {
			return err
		}
		own, err := readEnv(text, files[i].Path)
		if err != nil {
			return err
		}
		maps.Copy(in.rendered, own)
	}
	return nil
}

// readEnv reads lines of NAME=value.
func readEnv(text []byte, name string) (map[string]string, error) {
	env, err := envparse.Parse(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s: its lines must be NAME=value, toJSON quotes any value: %w: %w", name, err,
			ErrNotRetryable)
	}
	return env, nil
}

func (f TaskFile) read() ([]byte, error) {
	file, err := openBeneath(f.Root, f.Path, unix.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, templates.MaxOutput+1))
	if err == nil && len(text) > templates.MaxOutput {
		err = fmt.Errorf("%s has more than %d MiB", f.Path, templates.MaxOutput>>20)
	}
	return text, err
}

// write replaces the file at once: who reads it sees the old text or the new one. Links that a task has put there are
// not followed. A file without an owner of its own keeps the one that it has: the task's user.
func (f TaskFile) write(text []byte, mode uint32) error {
	parts := strings.Split(path.Dir(f.Path), "/")
	for i := range parts {
		if err := mkdirBeneath(f.Root, path.Join(parts[:i+1]...), 0o755); err != nil {
			return fmt.Errorf("make directory for %s: %w", f.Path, err)
		}
	}
	parent, base, err := openParent(f.Root, f.Path)
	if err != nil {
		return err
	}
	defer unix.Close(parent)
	tmp := fmt.Sprintf(".%.200s.%x.tmp", base, rand.Uint32())
	fd, err := openat(parent, tmp, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return &fs.PathError{Op: "create", Path: filepath.Join(f.Root, f.Path), Err: err}
	}
	defer unix.Close(fd)
	uid, gid := f.owner(parent, base)
	err = writeAll(fd, text)
	if err == nil && unix.Geteuid() == 0 && (uid >= 0 || gid >= 0) {
		err = unix.Fchown(fd, uid, gid)
	}
	if err == nil {
		err = unix.Fchmod(fd, mode)
	}
	if err == nil {
		err = unix.Renameat(parent, tmp, parent, base)
	}
	if err != nil {
		_ = unix.Unlinkat(parent, tmp, 0) // the error that counts is the one above
		return fmt.Errorf("write %s: %w", f.Path, explainDisk(err))
	}
	return nil
}

// owner is who a new file belongs to; -1 is the agent's user.
func (f TaskFile) owner(parent int, base string) (uid, gid int) {
	uid, gid = f.UID, f.GID
	var old unix.Stat_t
	if err := unix.Fstatat(parent, base, &old, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return uid, gid
	}
	if uid < 0 {
		uid = int(old.Uid)
	}
	if gid < 0 {
		gid = int(old.Gid)
	}
	return uid, gid
}

func writeAll(fd int, text []byte) error {
	for len(text) > 0 {
		n, err := unix.Write(fd, text)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
		text = text[max(0, n):]
	}
	return nil
}

// Give gives a task what is its own to the user that it runs as: its secrets, see GiveSecrets, and the files that were
// rendered for it.
func Give(spec TaskSpec, uid, gid int) error {
	if err := GiveSecrets(spec.Dirs.Secrets, uid, gid); err != nil || unix.Geteuid() != 0 {
		return err
	}
	for _, f := range spec.Files {
		if err := f.give(uid, gid); err != nil {
			return fmt.Errorf("give %s to user %d: %w", f.Path, uid, err)
		}
	}
	return nil
}

// give gives a rendered file to its owner.
func (f TaskFile) give(uid, gid int) error {
	if f.UID >= 0 {
		uid = f.UID
	}
	if f.GID >= 0 {
		gid = f.GID
	}
	if f.downloaded {
		return handOver(f.Root, f.Path, uid, gid)
	}
	file, err := openBeneath(f.Root, f.Path, unix.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return errors.Join(file.Chown(uid, gid), file.Chmod(info.Mode())) // giving it away drops some bits
}

// renderer renders the templates of one task as they are now.
type renderer struct {
	a     *alloc
	rec   *record
	task  *state.Task
	in    envInput
	env   map[string]string
	scope scope
	files []TaskFile
}

func (t *task) renderer() (*renderer, error) {
	rec := t.a.record()
	in, err := t.a.input(rec, t.name)
	if err != nil {
		return nil, err
	}
	r := &renderer{a: t.a, rec: rec, task: in.task, in: in}
	if r.env, err = in.environment(); err != nil {
		return nil, err
	}
	r.scope = newScope(in.node, r.env)
	r.files, err = in.files(t.a.dir, r.scope)
	return r, err
}

// render renders one template.
func (r *renderer) render(ctx context.Context, i int) (templates.Rendered, error) {
	t := &r.task.Templates[i]
	ctx, cancel := context.WithTimeout(ctx, renderTimeout)
	defer cancel()
	text := t.EmbeddedTmpl
	if t.SourcePath != "" {
		source, err := r.readFile(t.SourcePath)
		if err != nil {
			return templates.Rendered{}, fmt.Errorf("template %s: source: %w", t.DestPath, err)
		}
		text = source
	}
	out, err := templates.Template{Text: text, Left: t.LeftDelim, Right: t.RightDelim, Strict: t.ErrMissingKey}.
		Render(ctx, func(function string, args ...string) (any, error) { return r.read(ctx, function, args) })
	if err == nil && t.Envvars {
		_, err = readEnv(out.Text, t.DestPath)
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
	return out, err
}

// read answers what a template asks for: of the task what is the task's, anything else of Values.
func (r *renderer) read(ctx context.Context, function string, args []string) (any, error) {
	switch function {
	case "env":
		if v, ok := r.env[args[0]]; ok {
			return v, nil
		}
		if ours(args[0]) {
			if v, ok := r.scope.lookup(args[0]); ok {
				return v, nil
			}
			return nil, nil
		}
	case "file":
		return r.readFile(args[0])
	case "variable", "variables":
		return r.a.variables(ctx, r.rec.Alloc, r.task.Name, args[0], function == "variables")
	}
	return r.a.r.values.Read(ctx, r.rec.Alloc, function, args...)
}

func (r *renderer) readFile(written string) (string, error) {
	rel, err := r.in.place(r.scope, written, state.TaskPath)
	if err != nil {
		return "", err
	}
	text, err := TaskFile{Root: r.a.dir, Path: rel}.read()
	if err == nil && len(text) > maxReadable {
		err = fmt.Errorf("%s has more than %d MiB", written, maxReadable>>20)
	}
	return string(text), err
}

// fresh renders a template whose file is not as it should be; nil when it is. had is the digest of the file.
func (r *renderer) fresh(ctx context.Context, i int, had string, again bool) (*templates.Rendered, error) {
	text, missing := r.files[i].read()
	if missing == nil && r.task.Templates[i].Envvars { // the task may have written anything there
		_, missing = readEnv(text, r.files[i].Path)
	}
	if missing == nil && had != "" && r.task.Templates[i].Once {
		return nil, nil
	}
	out, err := r.render(ctx, i)
	if errors.Is(err, ErrUnavailable) && missing == nil && had != "" {
		return nil, nil // nobody answers: it starts with what it had
	}
	if err != nil || missing == nil && out.Digest == had && !again {
		return nil, err
	}
	return &out, nil
}

// write writes a rendered template.
func (r *renderer) write(i int, text []byte) error {
	mode, err := r.task.Templates[i].Mode()
	if err != nil {
		return err
	}
	return r.files[i].write(text, mode)
}

// digests are those of a task's templates, "" for what has not been rendered.
func (tr taskRecord) digests(n int) []string {
	all := make([]string, n)
	copy(all, tr.Rendered)
	return all
}

// prepareFiles renders what a task that is about to start needs: what it has not got, what has changed since, and with
// render_templates everything.
func (t *task) prepareFiles(ctx context.Context) error {
	r, err := t.renderer()
	if err != nil || len(r.task.Templates) == 0 {
		return err
	}
	tr, at := t.record(), r.rec.Alloc.VariablesIndex
	again := r.task.RestartPolicy.RenderTemplates && tr.Runs > 1
	digests := tr.digests(len(r.files))
	var written []string
	for i := range r.files {
		out, err := r.fresh(ctx, i, digests[i], again)
		if err == nil && out != nil {
			digests[i], written = out.Digest, append(written, r.task.Templates[i].DestPath)
			err = r.write(i, out.Text)
		}
		if err != nil {
			return err
		}
	}
	var scripts []int // for after the first start
	for i := range r.task.Templates {
		if s := r.task.Templates[i].ChangeScript; s != nil && s.RunOnFirstRender && tr.State.StartedAt == 0 {
			scripts = append(scripts, i)
		}
	}
	if len(written)+len(tr.Changed) == 0 && tr.ReadAt == at {
		return nil
	}
	var events []state.TaskEvent
	if len(written) > 0 {
		events = append(events, event(EventTemplate, "rendered %s", strings.Join(written, ", ")))
	}
	return t.a.save(ctx, t.change(func(tr *taskRecord) {
		tr.Rendered, tr.Changed, tr.ReadAt = digests, scripts, at
	}, events...))
}
