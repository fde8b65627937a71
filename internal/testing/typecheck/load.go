package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
)

// sourcePackage is a package as `go list` describes it.
type sourcePackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string // for vendored packages
	Module          struct{ Main bool }

	types *types.Package
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// load type-checks the packages that match pattern and their dependencies. With bodies, it also checks the function
// bodies of the main module. Package go/packages would either compile the dependencies or check all their bodies.
func load(dir, pattern string, bodies bool) ([]*sourcePackage, error) {
	packages, err := list(dir, pattern)
	if err != nil {
		return nil, err
	}

	fset := token.NewFileSet()
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for _, p := range packages {
		if p.ImportPath == "unsafe" {
			continue
		}
		if err := p.check(fset, checked, bodies && p.Module.Main); err != nil {
			return nil, err
		}
		checked[p.ImportPath] = p.types
	}
	return packages, nil
}

// list returns each package after its dependencies.
func list(dir, pattern string) ([]*sourcePackage, error) {
	cmd := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Module", pattern)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list the packages in %s: %w", dir, err)
	}

	var packages []*sourcePackage
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		p := new(sourcePackage)
		if err := dec.Decode(p); err != nil {
			return nil, err
		}
		packages = append(packages, p)
	}
	return packages, nil
}

func (p *sourcePackage) check(fset *token.FileSet, checked map[string]*types.Package, bodies bool) error {
	var files []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files = append(files, f)
	}

	var problems []error
	cfg := types.Config{
		IgnoreFuncBodies: !bodies,
		Sizes:            types.SizesFor("gc", build.Default.GOARCH),
		Error:            func(err error) { problems = append(problems, err) },
		Importer: importerFunc(func(path string) (*types.Package, error) {
			return checked[cmp.Or(p.ImportMap[path], path)], nil
		}),
	}
	p.types, _ = cfg.Check(p.ImportPath, fset, files, nil) // returns the first of the problems
	return errors.Join(problems...)
}
