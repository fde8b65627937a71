package conceal

import (
	"reflect"
	"slices"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/appview"
	"github.com/drover-io/drover/state"
)

// Reader is a caller who may lack api.CapReadPasswords.
type Reader struct {
	Snapshot *state.Snapshot
	Allowed  func(namespace string) bool // reports whether it has the capability
}

// Hides reports whether the reader must not see the values of a job, which may be nil.
func (r Reader) Hides(j *state.Job) bool {
	return j != nil && !r.Allowed(j.Namespace) && Covers(r.Snapshot, j)
}

// hidesAny is Hides for jobs by their IDs. An event can outlive its job, so a missing one counts.
func (r Reader) hidesAny(namespace string, ids ...string) bool {
	return !r.Allowed(namespace) && slices.ContainsFunc(ids, func(id string) bool {
		j := r.Snapshot.Job(namespace, id)
		return j == nil || Covers(r.Snapshot, j)
	})
}

// Value returns a response as the reader may see it. It has the type of v.
func (r Reader) Value(v any) any {
	if v == nil {
		return nil
	}
	return r.walk(reflect.ValueOf(v)).Interface()
}

// rules has a function for each type that contains values of a job. It changes a shallow copy, whose fields have been
// through their own rules.
var rules = map[reflect.Type]func(Reader, any){
	reflect.TypeFor[state.Job](): rule(func(r Reader, j *state.Job) {
		if r.Hides(j) {
			*j = *Job(j)
		}
	}),
	reflect.TypeFor[api.JobView](): rule(func(r Reader, v *api.JobView) {
		v.HasSubmission = v.HasSubmission && !r.Hides(v.Job)
	}),
	reflect.TypeFor[state.ServiceRegistration](): rule(func(r Reader, s *state.ServiceRegistration) {
		if r.hidesAny(s.Namespace, s.JobID) {
			s.Tags, s.Meta = Tags(s.Tags), Labels(s.Meta)
		}
	}),
	reflect.TypeFor[api.ServiceListItem](): rule(func(r Reader, s *api.ServiceListItem) {
		if r.hidesAny(s.Namespace, s.Jobs...) {
			s.Tags = slices.Compact(Tags(s.Tags))
		}
	}),
	reflect.TypeFor[state.IngressRoute](): rule(func(r Reader, in *state.IngressRoute) {
		if !r.Allowed(in.Namespace) {
			*in = route(*in)
		}
	}),
	reflect.TypeFor[appview.ApplicationView](): rule(func(r Reader, v *appview.ApplicationView) {
		if r.hidesAny(v.Namespace, v.Jobs...) {
			v.Commands = each(v.Commands, func(c appview.ApplicationCommand) appview.ApplicationCommand {
				c.Command = words(c.Command)
				return c
			})
		}
	}),
	reflect.TypeFor[api.StackSourceView](): rule(func(r Reader, v *api.StackSourceView) {
		if !r.Allowed(v.Namespace) { // an apply prints the settings that it changes
			v.LastRun = edited(v.LastRun, func(run *state.SourceRun) {
				run.Output, run.Warnings = text(run.Output), words(run.Warnings)
			})
		}
	}),
}

func rule[T any](hide func(Reader, *T)) func(Reader, any) {
	return func(r Reader, v any) { hide(r, v.(*T)) }
}

// walk copies the parts of a value that lead to a type with a rule, and applies the rules.
func (r Reader) walk(v reflect.Value) reflect.Value {
	t := v.Type()
	if !reachesRule(t) || v.IsZero() {
		return v
	}

	shown := reflect.New(t).Elem()
	switch t.Kind() {
	case reflect.Pointer:
		shown.Set(reflect.New(t.Elem()))
		shown.Elem().Set(r.walk(v.Elem()))
	case reflect.Slice:
		shown.Set(reflect.MakeSlice(t, v.Len(), v.Len()))
		for i := range v.Len() {
			shown.Index(i).Set(r.walk(v.Index(i)))
		}
	case reflect.Map:
		shown.Set(reflect.MakeMap(t))
		for key, value := range v.Seq2() {
			shown.SetMapIndex(key, r.walk(value))
		}
	default:
		shown.Set(v)
		for i := range t.NumField() {
			if field := shown.Field(i); field.CanSet() && reachesRule(field.Type()) {
				field.Set(r.walk(field))
			}
		}
		if hide := rules[t]; hide != nil {
			hide(r, shown.Addr().Interface())
		}
	}
	return shown
}

var reachesByType sync.Map

// reachesRule reports whether a type has a rule or contains one that does.
func reachesRule(t reflect.Type) bool {
	found, known := reachesByType.Load(t)
	if !known {
		found = search(t, map[reflect.Type]bool{})
		reachesByType.Store(t, found)
	}
	return found.(bool)
}

func search(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true

	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return search(t.Elem(), seen)
	case reflect.Struct:
		for field := range t.Fields() {
			if field.IsExported() && search(field.Type, seen) {
				return true
			}
		}
	}
	return rules[t] != nil
}
