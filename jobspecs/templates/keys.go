package templates

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
)

// keyPair is a key of Consul's key-value store, with its value.
type keyPair struct {
	Path  string
	Key   string // Path, relative to the listed prefix
	Value string

	CreateIndex, ModifyIndex uint64
	LockIndex, Flags         uint64 // always 0
	Session                  string // always ""
}

func (p keyPair) K() string { return p.Key }
func (p keyPair) V() string { return p.Value }

// keyPath returns the path of "path?query@datacenter". Variables are the same in all datacenters, and are always read
// in the job's namespace.
func keyPath(query string) string {
	if i := strings.IndexAny(query, "?@"); i >= 0 {
		query = query[:i]
	}
	return strings.Trim(query, "/")
}

// key returns the value of a Consul-style key: either the single value of the variable at that path, or the item of
// that name in the parent variable.
func (r *rendering) key(query string) (value string, found bool, err error) {
	key := keyPath(query)
	v, err := r.variable(key)
	if v != nil {
		value, found = singleValue(v.Items)
	}
	if found || err != nil {
		return value, found, err
	}
	dir, name := path.Split(key)
	if v, err = r.variable(strings.Trim(dir, "/")); v != nil {
		value, found = v.Items[name]
	}
	return value, found, err
}

func (r *rendering) requiredKey(query string) (string, error) {
	value, found, err := r.key(query)
	if err == nil && !found && query != "" {
		err = missingVariable(keyPath(query))
	}
	return value, err
}

// keyOrDefault returns the fallback for a key that is missing or empty.
func (r *rendering) keyOrDefault(query, fallback string) (string, error) {
	value, _, err := r.key(query)
	return cmp.Or(value, fallback), err
}

// singleValue returns the item named "value", or else the only item.
func singleValue(items map[string]string) (value string, found bool) {
	if value, found = items["value"]; found || len(items) != 1 {
		return value, found
	}
	for _, value = range items {
	}
	return value, true
}

// keyLister returns a function that lists the keys below a path. It includes nested keys if recursive is set, and waits
// for at least one key if required is set.
func (r *rendering) keyLister(recursive, required bool) func(query string) ([]keyPair, error) {
	return func(query string) ([]keyPair, error) {
		if query == "" {
			return []keyPair{}, nil
		}
		dir := keyPath(query)
		all, err := r.variables(dir)
		pairs := keysBelow(dir, all)
		if !recursive {
			pairs = slices.DeleteFunc(pairs, func(p keyPair) bool { return strings.Contains(p.Key, "/") })
		}
		if err == nil && required && len(pairs) == 0 {
			err = missingBelow(dir)
		}
		return pairs, err
	}
}

// keysBelow returns the sorted keys that variables hold below a directory.
func keysBelow(dir string, all []Variable) []keyPair {
	pairs, prefix := []keyPair{}, strings.TrimPrefix(dir+"/", "/")
	for _, v := range all {
		add := func(path, value string) {
			if key, ok := strings.CutPrefix(path, prefix); ok {
				pairs = append(pairs,
					keyPair{Path: path, Key: key, Value: value, CreateIndex: v.CreateIndex, ModifyIndex: v.Index})
			}
		}
		if value, ok := singleValue(v.Items); ok && v.Path != dir {
			add(v.Path, value)
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(v.Items)) {
			add(v.Path+"/"+name, v.Items[name])
		}
	}
	slices.SortStableFunc(pairs, func(a, b keyPair) int { return cmp.Compare(a.Key, b.Key) })
	return pairs
}

// byKey groups keys by their first segment, which it removes. It omits keys that have only one.
func byKey(pairs []keyPair) map[string]map[string]keyPair {
	groups := map[string]map[string]keyPair{}
	for _, p := range pairs {
		var group string
		if group, p.Key, _ = strings.Cut(p.Key, "/"); p.Key == "" {
			continue
		}
		if groups[group] == nil {
			groups[group] = map[string]keyPair{}
		}
		groups[group][p.Key] = p
	}
	return groups
}

// explodeKeys converts keys into nested maps.
func explodeKeys(pairs []keyPair) (map[string]any, error) {
	flat := make(map[string]any, len(pairs))
	for _, p := range pairs {
		flat[p.Key] = p.Value
	}
	return explode(flat)
}
