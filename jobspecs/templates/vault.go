package templates

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/wording"
)

var errSecretArguments = errors.New("secret with arguments writes to Vault, which is not supported, so the template " +
	"cannot be rendered; store the result in a variable and pass only its path")

// secret is a variable in the shape of a Vault response.
type secret[D secretV1 | secretV2] struct {
	RequestID     string
	LeaseID       string
	LeaseDuration int
	Renewable     bool
	Data          D
	Warnings      []string
	Auth          *struct{} // always nil, as for any secret of a KV store
	WrapInfo      *struct{}
}

// A path does not tell which version of Vault's KV store a template was written for, so the data of a secret can be
// indexed in both ways: it holds the items, which are strings, and the maps "data" and "metadata". Whatever uses the
// data as a whole sees only the entries of one version: version 2 if the path has the segment "data", else version 1.
type (
	secretV1 map[string]any
	secretV2 map[string]any
)

// versioned is implemented by secretV1 and secretV2.
type versioned interface {
	visible() map[string]any
}

func (s secretV1) visible() map[string]any      { return entriesOfKind(s, true) }
func (s secretV1) String() string               { return fmt.Sprint(s.visible()) }
func (s secretV1) MarshalJSON() ([]byte, error) { return json.Marshal(s.visible()) }
func (s secretV2) visible() map[string]any      { return entriesOfKind(s, false) }
func (s secretV2) String() string               { return fmt.Sprint(s.visible()) }
func (s secretV2) MarshalJSON() ([]byte, error) { return json.Marshal(s.visible()) }

func entriesOfKind(all map[string]any, text bool) map[string]any {
	all = maps.Clone(all)
	maps.DeleteFunc(all, func(_ string, v any) bool { _, ok := v.(string); return ok != text })
	return all
}

// visible returns the entries of a secret's data that belong to its version, and any other value unchanged.
func visible(v any) any {
	if s, ok := v.(versioned); ok {
		return s.visible()
	}
	return v
}

// parseSecretPath splits "path?version=N". Version 0 is the latest.
func parseSecretPath(written string) (path string, version uint64, err error) {
	path, query, _ := strings.Cut(strings.TrimSpace(written), "?")
	params, err := url.ParseQuery(query)
	if err == nil && params.Has("version") {
		version, err = strconv.ParseUint(params.Get("version"), 10, 64)
		params.Del("version")
	}
	if err != nil || len(params) > 0 {
		return "", 0, fmt.Errorf("secret %q: the only supported parameter is ?version=NUMBER", written)
	}
	return strings.Trim(path, "/"), version, nil
}

// withoutSegment removes the first inner segment with the given name from a path.
func withoutSegment(path, name string) string { return strings.Replace(path, "/"+name+"/", "/", 1) }

// secret reads the variable at a Vault path, or else at that path without the "data" or "metadata" of KV version 2.
func (r *rendering) secret(written string, params ...string) (any, error) {
	if len(params) > 0 {
		return nil, errSecretArguments
	}
	literal, version, err := parseSecretPath(written)
	if err != nil || literal == "" {
		return nil, err
	}
	path, onlyMetadata := withoutSegment(literal, "data"), false
	if path == literal {
		path = withoutSegment(literal, "metadata")
		onlyMetadata = path != literal
	}
	v, err := r.variable(literal)
	found := v != nil
	if !found && err == nil && path != literal {
		v, err = r.variable(path)
	}
	if v != nil && version != 0 && version != v.Version {
		v, err = r.variableVersion(v.Path, version)
	}
	switch {
	case err != nil:
		return nil, err
	case v == nil:
		return nil, missingVariable(path)
	case onlyMetadata && !found:
		return struct{ Data map[string]any }{secretMetadata(v)}, nil
	}
	return secretOf(v, !found || version != 0), nil
}

func (r *rendering) variableVersion(path string, version uint64) (*Variable, error) {
	result, err := r.lookup("variableVersion", path, strconv.FormatUint(version, 10))
	v, _ := result.(*Variable)
	if err == nil && v == nil {
		err = fmt.Errorf("variable %s has no version %d; list the versions with %s", path, version,
			wording.InlineCommand("var history", "", path))
	}
	return v, err
}

func secretOf(v *Variable, v2 bool) any {
	data := map[string]any{}
	for name, value := range v.Items {
		data[name] = value
	}
	nested := map[string]any{"data": maps.Clone(data), "metadata": map[string]any{
		"created_time": vaultTime(v.ModifyTime), "custom_metadata": nil, "deletion_time": "", "destroyed": false,
		"version": v.Version,
	}}
	if v2 {
		maps.Copy(data, nested)
		return secret[secretV2]{Data: data}
	}
	maps.Copy(nested, data)
	return secret[secretV1]{Data: nested}
}

// secretMetadata returns the data of a read below metadata/.
func secretMetadata(v *Variable) map[string]any {
	return map[string]any{
		"created_time": vaultTime(v.CreateTime), "updated_time": vaultTime(v.ModifyTime), "current_version": v.Version,
		"custom_metadata": nil,
	}
}

func vaultTime(nanos int64) string { return time.Unix(0, nanos).UTC().Format(time.RFC3339Nano) }

// secrets returns the sorted names directly below a path. Directory names end in a slash.
func (r *rendering) secrets(written string) ([]string, error) {
	prefix := strings.Trim(written, "/") + "/"
	all, err := r.variables(prefix)
	if short := withoutSegment(prefix, "metadata"); len(all) == 0 && err == nil && short != prefix {
		prefix = short
		all, err = r.variables(prefix)
	}
	names := []string{}
	for _, v := range all {
		first, _, isDir := strings.Cut(strings.TrimPrefix(v.Path, prefix), "/")
		if isDir {
			first += "/"
		}
		names = append(names, first)
	}
	slices.Sort(names)
	return slices.Compact(names), err
}
