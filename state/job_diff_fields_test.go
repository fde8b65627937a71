package state

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// populate sets every field below v. Lists get two equal elements, which therefore have the same label.
func populate(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		populate(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			populate(v.Field(i))
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		populate(v.Index(0))
		populate(v.Index(1))
	case reflect.Map:
		e := reflect.New(v.Type().Elem()).Elem()
		populate(e)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("x"), e)
	case reflect.String, reflect.Interface:
		v.Set(reflect.ValueOf("x").Convert(v.Type()))
	case reflect.Int, reflect.Int64:
		v.SetInt(int64(time.Second))
	}
}

// eachChange changes one field below v at a time, calls check, and undoes the change. Of lists it changes the first
// element, which the second would hide.
func eachChange(path string, v reflect.Value, check func(path string, t reflect.Type)) {
	old := reflect.New(v.Type()).Elem()
	old.Set(v)
	defer v.Set(old)
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			eachChange(path, v.Elem(), check)
		}
		return
	case reflect.Struct:
		for i := range v.NumField() {
			eachChange(path+"."+v.Type().Field(i).Name, v.Field(i), check)
		}
		return
	case reflect.Slice:
		eachChange(path, v.Index(0), check)
		return
	case reflect.Map:
		key := reflect.ValueOf("x")
		e := reflect.New(v.Type().Elem()).Elem()
		e.Set(v.MapIndex(key))
		eachChange(path, e, func(path string, t reflect.Type) {
			v.SetMapIndex(key, e)
			check(path, t)
		})
		v.SetMapIndex(key, e)
		return
	case reflect.String, reflect.Interface:
		v.Set(reflect.ValueOf("y").Convert(v.Type()))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Uint64:
		v.SetUint(2)
	default:
		v.SetInt(int64(90 * time.Second))
	}
	check(path, v.Type())
}

// TestDiffWithDuplicateLabels changes each field of a job whose lists have two blocks with the same label, and checks
// how the diff shows it.
func TestDiffWithDuplicateLabels(t *testing.T) {
	full := func() *Job {
		var j Job
		populate(reflect.ValueOf(&j).Elem())
		g := &j.TaskGroups[0]
		j.TaskGroups = j.TaskGroups[:1]
		g.Networks = g.Networks[:1]
		g.Tasks = g.Tasks[:1] // validation ensures it
		return &j
	}
	before := full()
	after := full()
	durations := 0
	eachChange("Job", reflect.ValueOf(after).Elem(), func(path string, typ reflect.Type) {
		if before.SpecEqual(after) || strings.HasSuffix(path, ".Resources.CPU") { // the request is in cores instead
			return
		}
		lines := DiffJobs(before, after)
		if len(lines) == 0 {
			t.Errorf("a change of %s is not shown", path)
		}
		if typ == reflect.TypeFor[time.Duration]() {
			durations++
			if len(lines) != 1 || lines[0].Old != "1s" || lines[0].New != "1m30s" {
				t.Errorf("a change of %s from 1s to 1m30s is shown as %v", path, lines)
			}
		}
		if text := fmt.Sprint(lines); strings.Contains(text, "<nil>") {
			t.Errorf("a change of %s is shown as %s", path, text)
		}
	})
	if durations < 20 {
		t.Errorf("only %d durations were found", durations)
	}
}

func TestDiffOfSimilarValues(t *testing.T) {
	upstreams := func(port int) func(*Job) {
		return func(j *Job) {
			proxy := &SidecarProxy{Upstreams: []Upstream{
				{DestinationName: "db", LocalBindPort: port}, {DestinationName: "cache", LocalBindPort: 6379},
			}}
			group(j).Services = []Service{{Name: "s", Connect: &Connect{SidecarService: &SidecarService{Proxy: proxy}}}}
		}
	}
	services := func(first, second string) func(*Job) {
		return func(j *Job) {
			group(j).Services = []Service{{Name: "s", PortLabel: first}, {Name: "s", PortLabel: second}}
		}
	}
	config := func(v any) func(*Job) { return func(j *Job) { task(j).Config["v"] = v } }
	nothing := func(*Job) {}
	for _, c := range []struct {
		before, after func(*Job)
		want          DiffLine
	}{
		{upstreams(5432), upstreams(15433),
			DiffLine{"service.s.connect.sidecar_service.proxy.upstreams.db.local_bind_port", "5432", "15433"}},
		{services("a", "b"), services("c", "b"), DiffLine{"service.s.port", "a", "c"}},
		{services("a", "b"), services("a", "c"), DiffLine{"service.s[2].port", "b", "c"}},
		{nothing, config(false), DiffLine{"task.server.config.v", "", "false"}},
		{nothing, config(""), DiffLine{"task.server.config.v", "", `""`}},
		{config(1), config("1"), DiffLine{"task.server.config.v", "1", `"1"`}},
		{nothing, func(j *Job) { task(j).User = "0" }, DiffLine{"task.server.user", "", "0"}},
		{nothing, func(j *Job) { group(j).Update.MaxSurge = new(int) }, DiffLine{"update.max_surge", "", "0"}},
		{nothing, func(j *Job) { group(j).Disconnect = &Disconnect{} }, DiffLine{"disconnect", "", "present"}},
	} {
		before, after := testJob("a", 1), testJob("a", 1)
		c.before(before)
		c.after(after)
		c.want.Path = "group.web." + c.want.Path
		if diff := cmp.Diff([]DiffLine{c.want}, DiffJobs(before, after)); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}

func TestDiffSeesTheJSONOfAJob(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var j Job
		v := reflect.ValueOf(&j).Elem()
		fill(rt, v, 1)
		j.Name, j.Meta = "\xff", map[string]string{"\xfe": "a"}

		if want, got := jsonRoundTrip(v), jobTree()(v); !reflect.DeepEqual(want, got) {
			rt.Fatalf("(-JSON +converted):\n%s", cmp.Diff(want, got))
		}
	})
}
