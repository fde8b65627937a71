package hclfuncs

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/jobspecs/hcltext"
)

// maxFiles limits the number of entries that fileset visits.
const maxFiles = 10_000

var errNoFiles = errors.New("files can be read only on the command line: run the job with `drover job run`, or " +
	"inline the file's content")

// fileReader reads the files that a job file refers to, with the permissions of the user who runs the CLI.
type fileReader struct {
	base, work string // see Config
	warn       func(text string)
}

// locate resolves a relative path against the base directory or, if only that has it, the working directory.
func (r fileReader) locate(p string) string {
	inBase, inWork := filepath.Join(r.base, p), filepath.Join(r.work, p)
	if r.work == "" {
		return inBase
	}
	first, baseErr := os.Stat(inBase)
	second, workErr := os.Stat(inWork)
	switch {
	case workErr != nil:
	case baseErr != nil:
		return inWork
	case !os.SameFile(first, second):
		r.warn(fmt.Sprintf("%q exists both next to the job file and in the working directory; %s is used, whereas "+
			"Nomad uses the working directory", values.Truncate(p), inBase))
	}
	return inBase
}

// path resolves a relative path and expands a leading "~" to the home directory.
func (r fileReader) path(p string) (string, error) {
	if r.base == "" {
		return "", errNoFiles
	}
	if rest, ok := strings.CutPrefix(p, "~"); ok && (rest == "" || rest[0] == '/') {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", err
		}
		return filepath.Join(home, rest), nil
	}
	if !filepath.IsAbs(p) {
		p = r.locate(p)
	}
	return filepath.Clean(p), nil
}

// read returns the content of a regular file of at most MaxSource bytes. It rejects other files, such as pipes, because
// reading them could block forever.
func (r fileReader) read(p string) ([]byte, error) {
	path, err := r.path(p)
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(path); err != nil {
		return nil, err
	} else if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // opened read-only
	data, err := io.ReadAll(io.LimitReader(f, MaxSource+1))
	if err == nil && len(data) > MaxSource {
		err = fmt.Errorf("%s is larger than %d bytes", path, MaxSource)
	}
	return data, err
}

// text returns the content of a file unchanged, as Nomad does.
func (r fileReader) text(p string) (string, error) {
	data, err := r.read(p)
	if err == nil && !utf8.Valid(data) {
		return "", fmt.Errorf("%s is not UTF-8 text; save it as UTF-8, or use filebase64", values.Truncate(p))
	}
	return string(data), err
}

// template returns the content of a template, which is decoded like a job file.
func (r fileReader) template(p string) ([]byte, error) {
	data, err := r.read(p)
	if err != nil {
		return nil, err
	}

	text, diags := hcltext.File{Name: p, Kind: "a template", Help: "Read it with filebase64."}.Decode(data)
	if diags.HasErrors() {
		return nil, errors.New(strings.TrimSuffix(diags.Error(), "."))
	}
	return text, nil
}

func fileFunctions(cfg Config, all map[string]function.Function) map[string]function.Function {
	r := fileReader{base: cfg.BaseDir, work: cfg.WorkDir, warn: cfg.Warn}
	pathOnly := func(f func(string) string) function.Function {
		return textFunction("path", func(a []string) (string, error) { return f(a[0]), nil })
	}
	return map[string]function.Function{
		"basename": pathOnly(filepath.Base),
		"dirname":  pathOnly(filepath.Dir),
		"abspath": textFunction("path", func(a []string) (string, error) {
			path, err := r.path(a[0])
			if err != nil {
				return "", err
			}
			return filepath.Abs(path)
		}),
		"pathexpand": textFunction("path", func(a []string) (string, error) {
			if strings.HasPrefix(a[0], "~") {
				return r.path(a[0])
			}
			return a[0], nil
		}),
		"file": textFunction("path", func(a []string) (string, error) { return r.text(a[0]) }),
		"filebase64": textFunction("path", func(a []string) (string, error) {
			data, err := r.read(a[0])
			return base64.StdEncoding.EncodeToString(data), err
		}),
		"fileexists":   r.existsFunction(),
		"fileset":      r.setFunction(),
		"templatefile": r.templateFunction(cfg.Render, all),
	}
}

func (r fileReader) existsFunction() function.Function {
	return function.New(&function.Spec{
		Params: stringParams("path"),
		Type:   function.StaticReturnType(cty.Bool),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			path, err := r.path(args[0].AsString())
			if err != nil {
				return cty.UnknownVal(cty.Bool), err
			}
			info, err := os.Stat(path)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return cty.UnknownVal(cty.Bool), err
			}
			return cty.BoolVal(err == nil && info.Mode().IsRegular()), nil
		},
	})
}

// setFunction returns the fileset function, which lists the files below a directory whose relative path matches a
// pattern. "**" matches any number of directories.
func (r fileReader) setFunction() function.Function {
	return function.New(&function.Spec{
		Params: stringParams("path pattern"),
		Type:   function.StaticReturnType(cty.Set(cty.String)),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			names, err := r.listEither(args[0].AsString(), args[1].AsString())
			switch {
			case err != nil:
				return cty.UnknownVal(cty.Set(cty.String)), err
			case len(names) == 0:
				return cty.SetValEmpty(cty.String), nil
			}
			vals := make([]cty.Value, len(names))
			for i, n := range names {
				vals[i] = cty.StringVal(n)
			}
			return cty.SetVal(vals), nil
		},
	})
}

// listEither lists the matches below the base directory or, if there are none, below the working directory.
func (r fileReader) listEither(dir, pattern string) ([]string, error) {
	names, err := fileReader{base: r.base}.list(dir, pattern)
	if len(names) == 0 && r.base != "" && r.work != "" {
		if others, workErr := (fileReader{base: r.work}).list(dir, pattern); workErr == nil && len(others) > 0 {
			return others, nil
		}
	}
	return names, err
}

func (r fileReader) list(dir, pattern string) ([]string, error) {
	root, err := r.path(dir)
	if err != nil {
		return nil, err
	}
	parts := strings.Split(filepath.ToSlash(pattern), "/")
	if _, err := filepath.Match(pattern, ""); err != nil || len(parts) > 16 {
		return nil, fmt.Errorf("%q is not a valid pattern", values.Truncate(pattern))
	}
	var names []string
	visited := 0
	err = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		visited++
		if visited > maxFiles {
			return fmt.Errorf("found more than %d files below %s", maxFiles, root)
		}
		if err != nil || e.IsDir() {
			return err
		}
		rel, err := filepath.Rel(root, path)
		if err == nil && matchPath(parts, strings.Split(filepath.ToSlash(rel), "/")) {
			names = append(names, filepath.ToSlash(rel))
		}
		return err
	})
	return names, err
}

// matchPath matches a path against a pattern, element by element.
func matchPath(pattern, path []string) bool {
	if len(pattern) == 0 {
		return len(path) == 0
	}
	if pattern[0] == "**" {
		return matchPath(pattern[1:], path) || len(path) > 0 && matchPath(pattern, path[1:])
	}
	if len(path) == 0 {
		return false
	}
	ok, _ := filepath.Match(pattern[0], path[0])
	return ok && matchPath(pattern[1:], path[1:])
}

// templateFunction returns the templatefile function. A template can call every function except templatefile.
func (r fileReader) templateFunction(render Renderer, all map[string]function.Function) function.Function {
	return function.New(&function.Spec{
		Params: []function.Parameter{{Name: "path", Type: cty.String}, {Name: "vars", Type: cty.DynamicPseudoType}},
		Type:   function.StaticReturnType(cty.String),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			data, err := r.template(args[0].AsString())
			if err != nil {
				return cty.UnknownVal(cty.String), err
			}
			ty := args[1].Type()
			if !ty.IsObjectType() && !ty.IsMapType() {
				return cty.UnknownVal(cty.String),
					errors.New("the second argument must be a map of the template's variables")
			}
			funcs := maps.Clone(all)
			delete(funcs, "templatefile")
			return render(args[0].AsString(), data, &hcl.EvalContext{Functions: funcs,
				Variables: args[1].AsValueMap()})
		},
	})
}
