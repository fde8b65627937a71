package main

import (
	"errors"
	"fmt"
	"os"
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
	before, oldErr := loadStableAPI(oldDir)
	after, newErr := loadStableAPI(newDir)
	if err := errors.Join(oldErr, newErr); err != nil {
		return err
	}

	for _, change := range incompatible(before, after) {
		fmt.Println(change)
	}
	return nil
}
