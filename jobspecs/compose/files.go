package compose

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

// Limits on the files that are embedded in a job, which every server stores.
const (
	maxEmbeddedFiles = 50        // files per directory
	maxEmbeddedBytes = 128 << 10 // total bytes per directory
)

// embeddedFile is a project file or directory that a service mounts. It is embedded in the job as templates, because
// the nodes do not have it.
type embeddedFile struct {
	key      string   // the Compose key that refers to it: "volumes", "configs" or "secrets"
	path     string   // path relative to the job file; empty for inline content
	texts    []string // contents of the files
	sources  []string // absolute paths of the files
	data     string   // if set, the text of a template that reads secrets
	dir      bool
	dest     string // destination in the task's directory
	target   string // mount point in the container
	perms    string
	uid, gid string
	readOnly bool
	partial  bool // the directory has more files than these
	withKey  bool // its service mounts a private key

	inMemory bool             // the kept files have secrets
	kept     []state.Template // see storedFiles; nil unless the checkout lacks the path
}

// embeddedFiles returns the project files that a service mounts.
func (c *converter) embeddedFiles(s types.ServiceConfig) []embeddedFile {
	var out []embeddedFile
	used := map[string]bool{"secrets/" + secretLabel + ".json": c.in.Apply}
	used["secrets/"+envFileLabel+".json"] = c.in.Apply
	add := func(f embeddedFile, dir string) {
		base := path.Base(f.target)
		f.dest = dir + "/" + base
		for n := 2; used[f.dest]; n++ {
			f.dest = fmt.Sprintf("%s/%d-%s", dir, n, base)
		}
		used[f.dest] = true
		if f.inMemory {
			f.dest = "secrets/" + f.dest
		}
		out = append(out, f)
	}
	for _, v := range s.Volumes {
		f := embeddedFile{key: "volumes", target: v.Target, readOnly: v.ReadOnly}
		if v.Type == types.VolumeTypeBind && (c.keep(s.Name, v.Source, &f) || c.read(v.Source, &f)) {
			add(f, "local")
		}
	}
	for _, r := range s.Configs {
		ref := types.FileReferenceConfig(r)
		if f, ok := c.fileObject("configs", s.Name, ref, types.FileObjectConfig(c.project.Configs[r.Source])); ok {
			add(f, "local")
		}
	}
	for _, r := range s.Secrets {
		ref := types.FileReferenceConfig(r)
		if f, ok := c.fileObject("secrets", s.Name, ref, types.FileObjectConfig(c.project.Secrets[r.Source])); ok {
			add(f, "secrets")
		}
	}
	c.findPrivateKeys(out)
	return out
}

// targetOf returns the path of a config or a secret in its container.
func targetOf(kind string, r types.FileReferenceConfig) string {
	if kind != "secrets" {
		return cmp.Or(r.Target, "/"+r.Source)
	}

	target := cmp.Or(r.Target, r.Source)
	if !path.IsAbs(target) {
		target = "/run/secrets/" + target
	}
	return target
}

// fileObject converts a config or a secret to an embedded file.
func (c *converter) fileObject(kind, service string, r types.FileReferenceConfig,
	o types.FileObjectConfig) (embeddedFile, bool) {
	f := embeddedFile{key: kind, target: targetOf(kind, r), uid: r.UID, gid: r.GID, readOnly: true}
	if r.Mode != nil {
		f.perms = fmt.Sprintf("%04o", int64(*r.Mode))
	}
	perms := f.perms
	decrypts := kind == "secrets" && c.isDecrypted(r.Source, o)

	var value string
	if isStored := kind == "secrets" && c.in.Apply; o.Environment != "" && !isStored {
		value, _ = c.variables.using(c.project.Environment.Resolve)(o.Environment)
	}

	switch {
	case decrypts, kind == "secrets" && c.in.Apply:
		f.data = c.storeSecret(service, r.Source, o, decrypts)
	case value != "":
		f.texts = []string{c.variables.mark(o.Environment, value)}
	case o.Content != "":
		f.texts = []string{o.Content}
	case o.File != "" && (c.keep(service, o.File, &f) || c.read(o.File, &f)):
		if perms != "" {
			f.perms = perms
		}
	default:
		c.note(service+"."+kind,
			fmt.Sprintf("the content of %s is not available: put it in a template of the task and mount it at %s",
				r.Source, f.target))
		return f, false
	}
	return f, true
}

// read loads a file or directory into f and reports whether it can be embedded: it must be inside the project, text,
// and small. A writable directory is assumed to hold data, unless it is mounted at a configuration path.
func (c *converter) read(source string, f *embeddedFile) bool {
	rel, err := filepath.Rel(c.project.WorkingDir, source)
	if err != nil || !filepath.IsLocal(rel) {
		return false
	}
	info, err := os.Stat(source)
	if err != nil {
		return false
	}
	if f.dir = info.IsDir(); f.dir && !f.readOnly && !isConfigPath(f.target) {
		return false
	}

	size, err := c.readTexts(source, f)
	f.path = relative(c.in.JobDir, source)
	if private := info.Mode().Perm() == 0o600; !f.dir && !f.readOnly && (private || info.Mode()&0o002 != 0) {
		f.perms = fmt.Sprintf("%04o", info.Mode().Perm()) // programs insist on the former, and need the latter
	}
	return err == nil && len(f.texts) > 0 && (size > 0 || !f.dir)
}

// readTexts adds the files in source to f, and returns their total size.
func (c *converter) readTexts(source string, f *embeddedFile) (size int, err error) {
	err = filepath.WalkDir(source, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}

		text, perms, err := readText(name)
		if c.belongsInVolume(name, text) {
			if f.readOnly { // it gets a volume only if none of it is embedded
				return fs.ErrInvalid
			}
			f.partial = true
			return nil
		}

		if size += len(text); size > maxEmbeddedBytes || len(f.texts) == maxEmbeddedFiles {
			return fs.ErrInvalid
		}
		f.texts, f.sources = append(f.texts, text), append(f.sources, name)
		f.perms = max(f.perms, perms)
		return err
	})
	return size, err
}

// readText returns the content of a text file, and its permissions if it is executable.
func readText(name string) (text, perms string, err error) {
	info, err := os.Stat(name)
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxEmbeddedBytes {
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

func isConfigPath(target string) bool {
	return strings.Contains(target, "/etc/") || strings.HasPrefix(target, "/docker-entrypoint")
}

// relative returns name relative to dir, with forward slashes.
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

// template writes the template block that renders the file into the task's directory, from where it is mounted.
func (f *embeddedFile) template(task *body) {
	b := task
	if f.dir {
		each := task.Block("dynamic", "template")
		each.SetExpr("for_each", fmt.Sprintf("fileset(%s, \"**\")", quoted(f.path)))
		b = each.Block("content")
		b.SetExpr("data", f.orEmpty(fmt.Sprintf("file(\"%s/${template.value}\")", unquoted(f.path))))
		b.SetExpr("destination", fmt.Sprintf("\"%s/${template.value}\"", unquoted(f.dest)))
	} else {
		b = task.Block("template")
		b.Set("destination", f.dest)
		switch {
		case f.data != "":
			b.Set("data", f.data)
		case f.path != "":
			b.SetExpr("data", f.orEmpty("file("+quoted(f.path)+")"))
		default:
			b.Set("data", f.texts[0])
		}
	}
	b.SetNonEmpty("perms", f.perms)
	owner := map[string]string{"uid": f.uid, "gid": f.gid}
	for _, name := range sorted(owner) {
		if n, err := strconv.Atoi(owner[name]); err == nil {
			b.Set(name, n)
		}
	}
	b.SetDelimiters(strings.Join(f.texts, "\n"))
}

// orEmpty puts an empty comment before the expression for a file's content if needed, because templates need data.
func (f *embeddedFile) orEmpty(content string) string {
	if !slices.Contains(f.texts, "") {
		return content
	}
	left, right := hclgen.Delimiters(strings.Join(f.texts, "\n"))
	return `"` + left + "/* */" + right + "${" + content + `}"`
}
