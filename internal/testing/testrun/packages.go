package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// listPackages returns the packages of the module in dir, and those whose test results Go may reuse. The test cache
// does not notice when a program that a test starts, or looks for, has changed.
func listPackages(dir string) (packages []string, cacheable map[string]bool, err error) {
	const format = `{{.ImportPath}} {{join .Imports " "}} {{join .TestImports " "}} {{join .XTestImports " "}}`
	out, err := goList(dir, "-e", "-f", format, "./...")
	if err != nil {
		return nil, nil, err
	}

	cacheable = map[string]bool{}
	for line := range strings.Lines(strings.ReplaceAll(out, module, ".")) {
		words := strings.Fields(line)
		packages = append(packages, words[0])
		cacheable[words[0]] = !slices.ContainsFunc(words[1:], startsPrograms)
	}
	return packages, cacheable, nil
}

// matchPackages returns the packages that patterns such as ./agent/... match.
func matchPackages(patterns []string) ([]string, error) {
	out, err := goList(".", patterns...)
	return strings.Fields(strings.ReplaceAll(out, module, ".")), err
}

func goList(dir string, args ...string) (string, error) {
	list := exec.Command("go", append([]string{"list"}, args...)...)
	list.Dir, list.Stderr = dir, os.Stderr
	out, err := list.Output()
	if err != nil {
		return "", fmt.Errorf("list packages: %w", err)
	}
	return string(out), nil
}

// startsPrograms reports whether the purpose of an imported package is to start or find programs.
func startsPrograms(pkg string) bool {
	return slices.Contains([]string{"os/exec", "./e2e/testbed", "./backup/restic",
		"./internal/subprocess", "./internal/testing/need", "./internal/testing/ownnet"}, pkg)
}
