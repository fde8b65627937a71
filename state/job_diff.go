package state

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// DiffJobs lists the fields in which two specifications differ, by their paths in a job file. A nil job has no fields.
// Blocks of a list that have the same label are numbered from the second on: "service.web", "service.web[2]".
func DiffJobs(before, after *Job) []DiffLine {
	old, new := flatten(before), flatten(after)
	both := maps.Clone(old)
	maps.Copy(both, new)
	paths := sortedKeys(both)
	set := slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !old[path].set && !new[path].set })
	var out []DiffLine
	for _, path := range paths {
		o, n := old[path], new[path]
		switch {
		case o == n || !o.set && !n.set:
		case o.text == n.text: // 1 and "1"
			out = append(out, DiffLine{Path: path, Old: o.json, New: n.json})
		case both[path].optional && anyBelow(set, path): // its fields show the change
		default:
			out = append(out, DiffLine{Path: path, Old: o.text, New: n.text})
		}
	}
	return out
}

// flatJob is the fields of a job by path.
type flatJob map[string]flatField

// flatField is one field of a job. The zero value is a field that is absent.
type flatField struct {
	text     string // as shown
	json     string // of a value whose type the user chose
	set      bool   // it means something other than its absence
	optional bool   // it stands for a block without a label that a job may leave out
}

func flatten(j *Job) flatJob {
	out := flatJob{}
	if j == nil {
		return out
	}
	var tree map[string]any
	d := json.NewDecoder(bytes.NewReader(marshal(j.spec())))
	d.UseNumber()
	if d.Decode(&tree) == nil {
		out.object("", reflect.TypeFor[Job](), tree)
	}
	return out
}

// add stores a field and returns its path, which is numbered if it was taken.
func (f flatJob) add(path string, field flatField) string {
	free := path
	for n := 2; ; n++ {
		if _, taken := f[free]; !taken {
			f[free] = field
			return free
		}
		free = fmt.Sprintf("%s[%d]", path, n)
	}
}

// anyBelow reports whether one of the sorted paths is inside a block.
func anyBelow(paths []string, block string) bool {
	i, _ := slices.BinarySearch(paths, block+".")
	return i < len(paths) && strings.HasPrefix(paths[i], block+".")
}

// object adds the JSON of a struct of type t.
func (f flatJob) object(path string, t reflect.Type, object map[string]any) {
	if object["MilliCores"] != nil || object["Cores"] != nil { // they stand for the MHz
		delete(object, "CPU")
	}
	for _, field := range reflect.VisibleFields(t) {
		tag, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		key := cmp.Or(tag, field.Name)
		if value := object[key]; value != nil {
			f.value(join(path, blockName(key)), key, field.Type, value)
		}
	}
}

// value adds the JSON of a struct's field of type t.
func (f flatJob) value(path, key string, t reflect.Type, value any) {
	optional := t.Kind() == reflect.Pointer
	if optional {
		t = t.Elem()
	}
	object, _ := value.(map[string]any)
	list, _ := value.([]any)
	switch {
	case t.Kind() == reflect.Struct:
		if optional {
			f.add(path, flatField{text: "present", set: true, optional: true})
		}
		f.object(path, t, object)
	case t.Kind() == reflect.Map && t.Elem().Kind() == reflect.Struct:
		for _, label := range sortedKeys(object) {
			f.element(path, key, t.Elem(), object[label])
		}
	case t.Kind() == reflect.Map:
		f.free(path, object)
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Struct:
		for _, e := range list {
			f.element(path, key, t.Elem(), e)
		}
	default:
		f.scalar(path, key, t, value, optional)
	}
}

// scalar adds a single value, or a list of them. The zero value of an optional one is not the same as its absence.
func (f flatJob) scalar(path, key string, t reflect.Type, value any, optional bool) {
	field := flatField{text: compact(value), set: true}
	switch string(marshal(value)) {
	case `""`, "0", "false", "[]":
		field.set = optional
	}
	if n, ok := value.(json.Number); ok && t == reflect.TypeFor[time.Duration]() {
		ns, _ := n.Int64() // it was encoded from one
		field.text = time.Duration(ns).String()
	}
	if key == "MilliCores" {
		field.text += "m"
	}
	f.add(path, field)
}

// element adds a block of a list under its label, so that one that moved is no change.
func (f flatJob) element(path, key string, t reflect.Type, value any) {
	object, _ := value.(map[string]any)
	take := func(name string) string {
		v, exists := object[name]
		delete(object, name)
		if !exists {
			return ""
		}
		return compact(v)
	}
	label, says := "", "present"
	switch key {
	case "Networks": // at most one
		f.object(path, t, object)
		return
	case "ReservedPorts":
		label, says = take("Label"), "static"
	case "DynamicPorts":
		label, says = take("Label"), "dynamic"
	case "DependsOn":
		label = take("Job")
		if group := take("Group"); group != "" && label == "" {
			label = "group." + group
		} else if group != "" {
			label += "." + group
		}
	case "Constraints", "Affinities":
		label = strconv.Quote(strings.TrimSpace(take("LTarget") + " " + take("Operand") + " " + take("RTarget")))
		if weight := take("Weight"); weight != "" {
			says = "weight " + weight
		}
	case "Upstreams":
		label = take("DestinationName")
	case "Spreads", "SpreadTarget", "Devices", "Templates", "VolumeMounts", "Artifacts": // their labels are no names
		label = strconv.Quote(take(map[string]string{"Spreads": "Attribute", "SpreadTarget": "Value", "Devices": "Name",
			"Templates": "DestPath", "VolumeMounts": "Destination", "Artifacts": "GetterSource"}[key]))
	default:
		label = take("Name")
	}
	f.object(f.add(join(path, label), flatField{text: says, set: true}), t, object)
}

// free adds a map whose keys and values are the user's. Each of them counts, also "" and 0.
func (f flatJob) free(path string, values map[string]any) {
	for _, key := range sortedKeys(values) {
		value := values[key]
		if inner, _ := value.(map[string]any); len(inner) > 0 {
			f.free(join(path, key), inner)
			continue
		}
		encoded := string(marshal(value))
		f.add(join(path, key), flatField{text: cmp.Or(compact(value), encoded), json: encoded, set: true})
	}
}

func join(path, name string) string {
	if path == "" {
		return name
	}
	const limit, kept = 512, 240 // each field repeats the labels above it
	if path += "." + name; len(path) <= limit {
		return path
	}
	sum := sha256.Sum256([]byte(path))
	return strings.ToValidUTF8(fmt.Sprintf("%s…%x…%s", path[:kept], sum[:8], path[len(path)-kept:]), "")
}

func compact(v any) string {
	if s, ok := v.(string); ok {
		return s
	}
	return string(marshal(v))
}

// blockName is the job file's name of a JSON key.
func blockName(key string) string {
	if name := map[string]string{
		"TaskGroups":       "group",
		"Constraints":      "constraint",
		"Affinities":       "affinity",
		"Tasks":            "task",
		"Networks":         "network",
		"ReservedPorts":    "port",
		"DynamicPorts":     "port",
		"Value":            "static",
		"RestartPolicy":    "restart",
		"ReschedulePolicy": "reschedule",
		"LogConfig":        "logs",
		"Spreads":          "spread",
		"SpreadTarget":     "target",
		"Devices":          "device",
		"Volumes":          "volume",
		"VolumeMounts":     "volume_mount",
		"Services":         "service",
		"Checks":           "check",
		"PortLabel":        "port",
		"TaskName":         "task",
		"GRPCService":      "grpc_service",
		"GRPCUseTLS":       "grpc_use_tls",
		"TLSServerName":    "tls_server_name",
		"TLSSkipVerify":    "tls_skip_verify",
		"MilliCores":       "cpu",
		"Templates":        "template",
		"EmbeddedTmpl":     "data",
		"SourcePath":       "source",
		"Envvars":          "env",
		"LeftDelim":        "left_delimiter",
		"RightDelim":       "right_delimiter",
		"ErrMissingKey":    "error_on_missing_key",
		"Artifacts":        "artifact",
		"GetterMode":       "mode",
		"GetterOptions":    "options",
		"GetterHeaders":    "headers",
		"GetterInsecure":   "insecure",
		"RelativeDest":     "destination",
		"CPU":              "cpu", "ID": "id",
	}[key]; name != "" {
		return name
	}
	key = strings.TrimSuffix(key, "MB")
	var b strings.Builder
	for i, c := range key {
		if unicode.IsUpper(c) && i > 0 {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(c))
	}
	return b.String()
}
