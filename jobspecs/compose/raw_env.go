package compose

import (
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/dotenv"
)

// registerRawFormat adds the format raw of env_file, which the library leaves to its callers.
var registerRawFormat = sync.OnceFunc(func() { dotenv.RegisterFormat("raw", readRawEnv) })

// readRawEnv reads an env file in which quotes and dollar signs are part of the values.
func readRawEnv(r io.Reader, file string, vars map[string]string, lookup func(string) (string, bool)) error {
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}

	for i, line := range strings.Split(string(text), "\n") {
		line = strings.TrimLeft(strings.TrimSuffix(line, "\r"), " \t\ufeff") // concatenated files keep their marks
		if line == "" || line[0] == '#' {
			continue
		}

		name, value, found := strings.Cut(line, "=")
		if name == "" || strings.ContainsAny(name, " \t") {
			return fmt.Errorf("%s:%d: invalid line; write NAME=value", file, i+1)
		}
		if !found {
			value, found = lookup(name)
		}
		if found {
			vars[name] = value
		}
	}
	return nil
}
