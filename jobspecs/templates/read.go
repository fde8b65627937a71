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
//   - "service" and "nomadService": the arguments of ParseServiceQuery; returns an []Instance
//   - "services" and "nomadServices": an optional query; returns a []ServiceSummary
//   - "node": an optional query; returns a NodeServices
//   - "nodes": an optional query; returns a []Node
//   - "datacenters": no arguments; returns a []string
//   - "variable": a path; returns a *Variable
//   - "variableVersion": a path and a version; returns a *Variable
//   - "variables": a path prefix; returns a []Variable sorted by path
//
// Read returns nil for data that does not exist. Returned values must not be modified afterwards.
type Read func(function string, args ...string) (any, error)

// readFuncs returns the functions that read data from the node.
func (r *rendering) readFuncs() map[string]any {
	return map[string]any{
		"env":          func(name string) (string, error) { return r.envOrDefault(name, "") },
		"mustEnv":      r.mustEnv,
		"envOrDefault": r.envOrDefault,
		"file":         func(path string) (any, error) { return r.lookup("file", path) },
		"sockaddr":     func(words ...string) (any, error) { return r.lookup("sockaddr", words...) },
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
	return v, addToDigest(r.sum, function, args, digested(v))
}

// digested returns the part of a result that counts as a change. Writing the same items to a variable again does not.
// Nodes persist digests, so the encoding must remain the same.
func digested(v any) any {
	switch v := v.(type) {
	case *Variable:
		return v.Items
	case []Variable:
		type content struct {
			Path, Namespace string
			Items           map[string]string
		}
		all := make([]content, len(v))
		for i := range v {
			all[i] = content{v[i].Path, v[i].Namespace, v[i].Items}
		}
		return all
	}
	return v
}

func (r *rendering) env(name string) (value string, set bool, err error) {
	v, err := r.lookup("env", name)
	value, set = v.(string)
	return value, set, err
}

// envOrDefault returns the fallback only for a variable that is not set, not for an empty one.
func (r *rendering) envOrDefault(name, fallback string) (string, error) {
	value, set, err := r.env(name)
	if !set {
		value = fallback
	}
	return value, err
}

func (r *rendering) mustEnv(name string) (string, error) {
	value, _, err := r.env(name)
	if err == nil && value == "" {
		err = fmt.Errorf("%s is not set or is empty", name)
	}
	return value, err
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
