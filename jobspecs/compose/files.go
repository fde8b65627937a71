package compose

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/types"
)

// What is copied into a job, which every server keeps.
const (
	maxCopies    = 50        // files of a directory
	maxCopyBytes = 128 << 10 // of all of them
)

// copied is a file of the project, or a directory of some, that a service sees. The job file takes it along, because
// the nodes do not have it.
type copied struct {
	at       string   // the key that names it: "volumes", "configs", "secrets"
	path     string   // as the job file names it; "" for a text that stands in the Compose file
	texts    []string // what is in it
	dir      bool
	place    string // below the task's directory
	target   string // in the container
	perms    string
	uid, gid string
	readOnly bool
}

// copies finds what a service sees of the project's files.
func (c *converter) copies(s types.ServiceConfig) []copied {
	var out []copied
	places := map[string]bool{}
	add := func(f copied, room string) {
		base := path.Base(f.target)
		f.place = room + "/" + base
		for n := 2; places[f.place]; n++ {
			f.place = fmt.Sprintf("%s/%d-%s", room, n, base)
		}
		places[f.place] = true
		out = append(out, f)
	}
	for _, v := range s.Volumes {
		if f := (copied{at: "volumes", target: v.Target, readOnly: v.ReadOnly}); v.Type == types.VolumeTypeBind &&
			c.read(v.Source, &f) {
			add(f, "local")
		}
	}
	for _, r := range s.Configs {
		ref := types.FileReferenceConfig(r)
		if f, ok := c.object("configs", s.Name, ref, types.FileObjectConfig(c.project.Configs[r.Source])); ok {
			add(f, "local")
		}
	}
	for _, r := range s.Secrets {
		ref := types.FileReferenceConfig(r)
		if f, ok := c.object("secrets", s.Name, ref, types.FileObjectConfig(c.project.Secrets[r.Source])); ok {
			add(f, "secrets")
		}
	}
	return out
}

// object is a config or a secret as a file.
func (c *converter) object(kind, service string, r types.FileReferenceConfig, o types.FileObjectConfig) (copied, bool) {
	f := copied{at: kind, target: r.Target, uid: r.UID, gid: r.GID, readOnly: true}
	switch {
	case f.target == "" && kind == "secrets":
		f.target = r.Source
	case f.target == "":
		f.target = "/" + r.Source
	}
	if kind == "secrets" && !path.IsAbs(f.target) {
		f.target = "/run/secrets/" + f.target
	}
	if r.Mode != nil {
		f.perms = fmt.Sprintf("%04o", int64(*r.Mode))
	}
	perms := f.perms
	switch {
	case o.Environment != "" && c.project.Environment[o.Environment] != "":
		f.texts = []string{c.variables.mark(o.Environment, c.project.Environment[o.Environment])}
	case o.Content != "":
		f.texts = []string{o.Content}
	case o.File != "" && c.read(o.File, &f):
		if perms != "" {
			f.perms = perms
		}
	default:
		c.note(service+"."+kind, fmt.Sprintf("the content of %s is not here: put it into a template of the task, "+
			"with the mount %s", r.Source, f.target))
		return f, false
	}
	return f, true
}

// read looks at a file or a directory and reports whether it is a part of the project that fits into a job file: text,
// and not much. A directory that a program may write to holds data, unless it is one for settings.
func (c *converter) read(source string, f *copied) bool {
	below, err := filepath.Rel(c.project.WorkingDir, source)
	if err != nil || strings.HasPrefix(below, "..") {
		return false
	}
	info, err := os.Stat(source)
	if err != nil {
		return false
	}
	if f.dir = info.IsDir(); f.dir && !f.readOnly && !forSettings(f.target) {
		return false
	}
	size := 0
	err = filepath.WalkDir(source, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, perms, err := readText(name)
		if size += len(text); size > maxCopyBytes || len(f.texts) == maxCopies {
			return fs.ErrInvalid
		}
		f.texts = append(f.texts, text)
		f.perms = max(f.perms, perms)
		return err
	})
	f.path = relative(c.in.JobDir, source)
	return err == nil && size > 0
}

// readText returns a text of the project, and the permissions that it needs if it is a program.
func readText(name string) (text, perms string, err error) {
	info, err := os.Stat(name)
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxCopyBytes {
		return "", "", fs.ErrInvalid
	}
	data, err := os.ReadFile(name)
	if err != nil || !utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0 {
		return "", "", fs.ErrInvalid
	}
	if info.Mode()&0o111 != 0 {
		perms = "0755"
	}
	return string(data), perms, nil
}

func forSettings(target string) bool {
	return strings.HasPrefix(target, "/etc/") || strings.HasPrefix(target, "/docker-entrypoint")
}

// relative is a path as one writes it in a directory.
func relative(dir, name string) string {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return name
	}
	rel, err := filepath.Rel(dir, name)
	if err != nil {
		return name
	}
	return filepath.ToSlash(rel)
}

// template writes the file into the task's directory, from where it is mounted.
func (f *copied) template(task *body) {
	b := task
	if f.dir {
		each := task.block("dynamic", "template")
		each.call("for_each", fmt.Sprintf("fileset(%s, \"**\")", quoted(f.path)))
		b = each.block("content")
		b.call("data", fmt.Sprintf("file(\"%s/${template.value}\")", unquoted(f.path)))
		b.call("destination", fmt.Sprintf("\"%s/${template.value}\"", unquoted(f.place)))
	} else {
		b = task.block("template")
		b.put("destination", f.place)
		if f.path != "" {
			b.call("data", "file("+quoted(f.path)+")")
		} else {
			b.put("data", f.texts[0])
		}
	}
	b.set("perms", f.perms)
	owner := map[string]string{"uid": f.uid, "gid": f.gid}
	for _, name := range sorted(owner) {
		if n, err := strconv.Atoi(owner[name]); err == nil {
			b.put(name, n)
		}
	}
	if all := strings.Join(f.texts, "\n"); strings.Contains(all, "{{") {
		left, right := "[[", "]]"
		for strings.Contains(all, left) {
			left, right = left+"[", right+"]"
		}
		b.put("left_delimiter", left, "the file has braces of its own")
		b.put("right_delimiter", right)
	}
}
