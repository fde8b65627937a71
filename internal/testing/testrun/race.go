package main

import (
	"errors"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
)

// tooSlowForDetector matches the tests that repeat one failure many times, and would dominate the time of the run.
const tooSlowForDetector = "^Test(KilledLeaderIsReplacedQuickly|SlowVotesAreNotSplit|KilledAnywhere|" +
	"ManyIncrementalBackupsUnderWrites)$"

// runWithDetector runs the tests of the packages with the race detector, and then without it those that it left out:
// because they are too slow, because of a build constraint, or because they skipped themselves. detector is the flag
// that turns it on, and dir is the root of the module.
func (r *runner) runWithDetector(dir, detector string, packages []string) error {
	declared, err := declaredTests(dir, packages)
	if err != nil {
		return err
	}
	r.runQueues(detectorQueues(dir, detector, packages))

	remaining := queue{parallel: 2}
	for _, pkg := range packages {
		tests := slices.DeleteFunc(declared[pkg], func(name string) bool { return r.complete[testID{pkg, name}] })
		if len(tests) == 0 {
			continue
		}

		remaining.commands = append(remaining.commands,
			command{dir: dir, flags: []string{defaultGC}, packages: []string{pkg}, tests: tests})
	}

	// Every skipped test runs again, and only that result counts.
	r.skipped = nil
	clear(r.lastMessage)
	return r.run([]queue{remaining})
}

func detectorQueues(dir, detector string, packages []string) (queues []queue) {
	flags := []string{detector, "-skip=" + tooSlowForDetector}
	env := []string{"CGO_ENABLED=1", "GOGC=200"} // the detector multiplies the size of the heap
	waiting := command{dir: dir, env: env, flags: slices.Concat(flags, []string{"-p=1"})}
	computing := command{dir: dir, env: env, flags: flags}

	for _, pkg := range packages {
		if mostlyWaits(pkg) {
			waiting.packages = append(waiting.packages, pkg)
		} else {
			computing.packages = append(computing.packages, pkg)
		}
	}

	for _, c := range []command{waiting, computing} {
		if len(c.packages) > 0 {
			queues = append(queues, queue{1, []command{c}})
		}
	}
	return queues
}

// declaredTests returns, by package, the tests that `go test` runs without the detector.
func declaredTests(dir string, packages []string) (map[string][]string, error) {
	const format = "{{range .TestGoFiles}}{{$.ImportPath}} {{$.Dir}}/{{.}}\n{{end}}" +
		"{{range .XTestGoFiles}}{{$.ImportPath}} {{$.Dir}}/{{.}}\n{{end}}"
	out, err := goList(dir, append([]string{"-f", format}, packages...)...)
	if err != nil {
		return nil, err
	}

	tests := map[string][]string{}
	for line := range strings.Lines(out) {
		importPath, path, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		file, parseErr := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if parseErr != nil {
			err = errors.Join(err, parseErr)
			continue
		}

		pkg := strings.Replace(importPath, module, ".", 1)
		tests[pkg] = append(tests[pkg], testsIn(file)...)
	}
	return tests, err
}

var testName = regexp.MustCompile(`^(Test|Fuzz)(\P{Ll}|$)`)

func testsIn(file *ast.File) (names []string) {
	for _, decl := range file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok || fn.Recv != nil {
			continue
		}
		if name := fn.Name.Name; testName.MatchString(name) && name != "TestMain" {
			names = append(names, name)
		}
	}

	for _, example := range doc.Examples(file) {
		if example.Output != "" || example.EmptyOutput { // the others are only compiled
			names = append(names, "Example"+example.Name)
		}
	}
	return names
}
