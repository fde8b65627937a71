package templates

import (
	"encoding/json"
	"fmt"
	"hash"
)

// Read provides the data that only a node has. The functions and their arguments are:
//
//   - "env": a name, such as "NOMAD_PORT_http", "attr.cpu.arch" or "meta.rack"
//   - "file": a path
//   - "sockaddr": an expression
//   - "service" and "nomadService": a name, or a count, a key and a name
//   - "services" and "nomadServices": no arguments
//   - "variable": a path; returns a map[string]string
//   - "variables": a path prefix; returns a []Variable sorted by path
//
// Read returns nil for data that does not exist. Returned values must not be modified afterwards.
type Read func(function string, args ...string) (any, error)

// readFuncs returns the functions that read data from the node.
func (r *rendering) readFuncs() map[string]any {
	return map[string]any{
		"env":          func(name string) (string, error) { return r.env(name, "", false) },
		"mustEnv":      func(name string) (string, error) { return r.env(name, "", true) },
		"envOrDefault": func(name, fallback string) (string, error) { return r.env(name, fallback, false) },
		"file":         func(path string) (any, error) { return r.lookup("file", path) },
		"sockaddr":     func(words ...string) (any, error) { return r.lookup("sockaddr", words...) },

		"service":       func(words ...any) (any, error) { return r.lookup("service", toStrings(words)...) },
		"nomadService":  func(words ...any) (any, error) { return r.lookup("nomadService", toStrings(words)...) },
		"services":      func() (any, error) { return r.lookup("services") },
		"nomadServices": func() (any, error) { return r.lookup("nomadServices") },
	}
}

// toStrings formats arguments, which may be numbers, as strings.
func toStrings(words []any) []string {
	out := make([]string, len(words))
	for i, w := range words {
		out[i] = fmt.Sprint(w)
	}
	return out
}

// lookup calls r.read and adds the call and its result to the digest.
func (r *rendering) lookup(function string, args ...string) (any, error) {
	v, err := r.read(function, args...)
	if err != nil {
		return nil, err
	}
	return v, addToDigest(r.sum, function, args, v)
}

func (r *rendering) env(name, fallback string, must bool) (string, error) {
	v, err := r.lookup("env", name)
	if err != nil {
		return "", err
	}
	if s, ok := v.(string); ok && (s != "" || fallback == "") {
		return s, nil
	}
	if must {
		return "", fmt.Errorf("%s is not set", name)
	}
	return fallback, nil
}

// addToDigest writes values to a hash.
func addToDigest(sum hash.Hash, values ...any) error {
	text, err := json.Marshal(values)
	if err != nil {
		return err
	}
	_, err = sum.Write(append(text, '\n'))
	return err
}
