package main

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/exp/apidiff"
)

func main() {
	var err error
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "package":
		_, err = load(".", args[1], true)
	case len(args) == 3 && args[0] == "api":
		err = compareAPI(args[1], args[2])
	default:
		err = errors.New("usage: typecheck package PATTERN | typecheck api OLD NEW")
	}

	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
}

func compareAPI(oldDir, newDir string) error {
	before, oldErr := loadAPI(oldDir)
	after, newErr := loadAPI(newDir)
	if err := errors.Join(oldErr, newErr); err != nil {
		return err
	}

	return apidiff.ModuleChanges(before, after).TextIncompatible(os.Stdout, false)
}

func loadAPI(dir string) (*apidiff.Module, error) {
	packages, err := load(dir, "./...", false)
	if err != nil {
		return nil, err
	}

	api := new(apidiff.Module)
	for _, p := range packages {
		if p.Module.Main && !p.private() {
			api.Path = p.Module.Path
			api.Packages = append(api.Packages, p.types)
		}
	}
	return api, nil
}
