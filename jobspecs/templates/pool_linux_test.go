package templates

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/internal/testing/simtime"
)

type instance struct {
	Port int
	Tags []string
}

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == Command {
		os.Exit(Main(reflect.TypeFor[[]instance]()))
	}
	os.Exit(m.Run())
}

var errRefused = errors.New("refused")

// fakeRead is a Read that returns a value of the usual type for each function.
func fakeRead(function string, args ...string) (any, error) {
	switch {
	case len(args) > 0 && args[0] == "none":
		return nil, nil
	case len(args) > 0 && args[0] == "refused":
		return nil, errRefused
	case function == "variable":
		return &Variable{Items: map[string]string{"password": "secret"}, Index: 3}, nil
	case function == "variables":
		return []Variable{{Path: "app/db", Items: map[string]string{"a": "b"}, Index: 7}}, nil
	case function == "service":
		return []instance{{Port: 80, Tags: []string{}}}, nil
	case function == "nomadService":
		return []Instance{{Port: 80, Tags: []string{}, JobID: "web"}}, nil
	case function == "node":
		return NodeServices{Node: Node{Node: "n1"}}, nil
	case function == "file":
		return strings.Repeat("\xff", 1<<20), nil
	}
	return "value", nil
}

func newPool(t testing.TB) *Pool {
	p := &Pool{}
	t.Cleanup(p.Close)
	return p
}

// spin is a template that spends minutes in a single function call, without a loop or output.
const spin = `{{ sprig_until 100000 | sprig_concat (sprig_until 99999) | sprig_uniq | len }}`

func TestWorkerMatchesInProcessRender(t *testing.T) {
	p := newPool(t)
	for _, text := range []string{
		``, "\xfe{{ env `A` }}{{ env `A` }}{{ env `none` }}{{ file `f` }}",
		`{{ (nomadVar "app/db").password.Value }}{{ nomadVarExists "none" }}`,
		`{{ range nomadVarList }}{{ . }} {{ .Index }} {{ .Items.a }}{{ end }}`,
		`{{ service "web" | toJSON }}{{ range service "web" }}{{ .Port | add 1 }}{{ end }}`,
		`{{ nomadService "web" | toJSON }}{{ node.Node.Node }}{{ (nomadVar "app/db").Metadata.ModifyIndex }}`,
		`{{ sprig_dateInZone "15:04" 0 "Asia/Tokyo" }} {{ sprig_randAlpha 5 | len }}`,
	} {
		want, err := Template{Text: text}.Render(t.Context(), fakeRead)
		if err != nil {
			t.Fatal(err)
		}
		got, err := p.Render(t.Context(), Owner{}, Template{Text: text}, fakeRead)
		if err != nil || string(got.Text) != string(want.Text) || got.Digest != want.Digest {
			t.Errorf("%s: got %.80q, %v, want %.80q", text, got, err, want)
		}
	}
	for text, want := range map[string]error{`{{ nomadVar "none" }}`: ErrMissing, `{{ env "refused" }}`: errRefused} {
		if _, err := p.Render(t.Context(), Owner{}, Template{Text: text}, fakeRead); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", text, err, want)
		}
	}
	if len(p.idle) != 1 {
		t.Errorf("sequential renderings left %d workers, want 1", len(p.idle))
	}
}

func TestWorkerLimits(t *testing.T) {
	t.Parallel()
	const dict = `{{ $m := sprig_dict }}`
	p := newPool(t)
	for _, c := range [][2]string{
		{dict + `{{ $_ := sprig_set $m "self" $m }}{{ $m }}`, "contains itself"},
		{dict + `{{ $_ := mergeMap $m (sprig_dict "self" $m) }}{{ $m }}`, "contains itself"},
		{`{{ scratch.MapSet "a" "b" scratch }}{{ scratch | toYAML }}`, "contains itself"},
		{`{{ $l := 1 }}{{ range 60 }}{{ $l = sprig_list $l $l }}{{ end }}{{ $l }}`, "value of more than 32 MiB"},
		{`{{ $s := "x" }}{{ range 60 }}{{ $s = print $s $s }}{{ end }}`, "value of more than 32 MiB"},
		{`{{ range 9000000000000000000 }}{{ end }}`, "more than 200000 iterations"},
		{`{{ sprig_repeat 100000 "x" | sprig_repeat 100000 }}`, "more than 256 MiB of memory"},
		{`{{ printf (sprig_repeat 100000 "%999999[1]d") 1 }}`, "more than 256 MiB of memory"},
		{`{{ sprig_repeat 100000 "x\n" | indent 100000 }}`, "more than 256 MiB of memory"},
		{`{{ define "a" }}` + strings.Repeat("{{ if 1 }}", 5000) + `{{ template "a" }}` +
			strings.Repeat("{{ end }}", 5001) + `{{ template "a" }}`, "nested too deeply"},
		{`{{ range $i := 20000 }}{{ $_ := env (print $i) }}{{ end }}`, "more than 10000 different values"},
		{`{{ range $i := 40 }}{{ $_ := file (print $i) }}{{ end }}`, "reads more than 32 MiB"},
		{`{{ env (sprig_repeat 100000 "x") }}`, "more than 16 KiB"},
		{spin, "more than 10s of CPU time"},
	} {
		_, err := p.Render(t.Context(), Owner{}, Template{Text: c[0]}, fakeRead)
		if err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%.100s: got %.200v, want %q", c[0], err, c[1])
		}
		if got, err := p.Render(t.Context(), Owner{}, Template{Text: "ok"}, fakeRead); string(got.Text) != "ok" {
			t.Errorf("after %.100s: %v", c[0], err)
		}
	}
}

func TestSlowTemplatesDoNotBlockOtherNamespaces(t *testing.T) {
	p := newPool(t)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	running := make(chan struct{}, 10)
	for range 10 {
		wg.Go(func() {
			_, err := p.Render(ctx, Owner{Namespace: "slow"}, Template{Text: `{{ env "A" }}` + spin},
				func(string, ...string) (any, error) { running <- struct{}{}; return "", nil })
			if !errors.Is(err, context.Canceled) {
				t.Errorf("slow rendering returned %v, want context.Canceled", err)
			}
		})
	}
	<-running
	<-running
	if _, err := p.Render(ctx, Owner{Namespace: "other"}, Template{Text: "ok"}, nil); err != nil || len(running) > 0 {
		t.Errorf("got %v, after %d more slow renderings", err, len(running))
	}
	cancel()
	wg.Wait()
}

func TestSlowReadReleasesSlot(t *testing.T) {
	p := newPool(t)
	var wg sync.WaitGroup
	requested := make(chan struct{}, 20)
	arrived := make(chan struct{})
	for range 2 * maxRunning {
		wg.Go(func() {
			got, err := p.Render(t.Context(), Owner{}, Template{Text: `{{ key "a" }}`},
				func(function string, args ...string) (any, error) {
					requested <- struct{}{}
					<-arrived
					return fakeRead(function, args...)
				})
			if string(got.Text) != "secret" {
				t.Errorf("got %q, %v", got.Text, err)
			}
		})
	}
	for range 2 * maxRunning {
		<-requested
	}
	close(arrived)
	wg.Wait()
}

func TestQueueIsFair(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var q queue
		var wg sync.WaitGroup
		started := make(chan string, 100)
		for i, name := range strings.Fields("a/1 a/1 b/1 a/1 a/1 b/1 a/2 c/1") {
			wg.Go(func() {
				release, err := q.acquire(t.Context(), Owner{name[:1], name[2:]})
				if err != nil {
					t.Error(err)
					return
				}
				started <- name
				time.Sleep(time.Second + time.Duration(i)*time.Millisecond)
				release()
			})
			synctest.Wait()
		}
		wg.Wait()
		var got []string
		for len(started) > 0 {
			got = append(got, <-started)
		}
		if want := strings.Fields("a/1 a/1 b/1 c/1 a/2 b/1 a/1 a/1"); !slices.Equal(got, want) || len(q.shares) > 0 {
			t.Errorf("got %v, want %v; %d shares are left", got, want, len(q.shares))
		}
	})
}

func TestCheckLimits(t *testing.T) {
	var variables strings.Builder
	for i := range 30_000 {
		fmt.Fprintf(&variables, "{{$v%d:=1}}{{$v%[1]d}}", i)
	}
	for _, c := range []struct {
		Template
		want string
	}{
		{Template{Text: strings.Repeat("{{if 1}}", 130_000)}, "more than 10000 blocks"},
		{Template{Text: strings.Repeat("<-  with 1>", 90_000), Left: "<", Right: ">"}, "more than 10000 blocks"},
		{Template{Text: "{{if 1}}" + strings.Repeat("{{else if 1}}", 70_000)}, "more than 10000 blocks"},
		{Template{Text: "{{" + strings.Repeat("(", 1<<20)}, "max expression depth"},
		{Template{Text: strings.Repeat(" ", 1<<20), Left: " "}, "unclosed action"},
		{Template{Text: variables.String()}, "too many variables"},
		{Template{Text: strings.Repeat("{{caRoots}}\n", 100_000)}, "Consul"},
	} {
		got := Check(c.Template)
		if len(got) == 0 || len(got) > maxProblems || !strings.Contains(got[0].Message, c.want) {
			t.Errorf("%.40s: got %.200s, want %q", c.Text, fmt.Sprint(got), c.want)
		}
	}
}

func TestSockaddr(t *testing.T) {
	got, err := Sockaddr(`GetAllInterfaces | include "flags" "loopback" | include "type" "IPv4" | attr "address"`)
	if err != nil || !strings.HasPrefix(got, "127.") {
		t.Errorf("got %q, %v", got, err)
	}
	for _, expression := range []string{
		`range 9000000000000 }}{{ end`, `define "a" }}{{ end`, `$a := 1 }}{{ $a`, `"x" | printf "%[1]s%[1]s"`,
		`join "name" (join "name" (join "name" "" GetAllInterfaces) GetAllInterfaces) GetAllInterfaces`,
	} {
		if _, err := Sockaddr(expression); err == nil || !strings.Contains(err.Error(), "must be a pipeline") {
			t.Errorf("%s: %v", expression, err)
		}
	}
}

// FuzzTemplate checks that no template crashes Check or a worker, and that both agree on its syntax.
func FuzzTemplate(f *testing.F) {
	f.Add(`{{ with nomadVar "a" }}{{ .password | toJSON }}{{ else }}{{ env "A" | indent 2 }}{{ end }}`, "", "")
	f.Add(`[[ define "a" ]][[ template "a" ]][[ end ]][[ range $i := loop 3 ]][[ $i ]][[ end ]]`, "[[", "]]")
	f.Add(`{{ $m := sprig_dict }}{{ sprig_set $m "a" $m | toYAML | parseYAML }}{{ node }}`, "", "")
	p := newPool(f)
	f.Fuzz(func(t *testing.T, text, left, right string) {
		tpl := Template{Text: text, Left: left, Right: right}
		problems := Check(tpl)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		got, err := p.Render(ctx, Owner{}, tpl, fakeRead)
		if errors.Is(err, ErrWorker) || err != nil && strings.HasPrefix(err.Error(), "rendering failed") {
			t.Errorf("the worker crashed: %v", err)
		}
		if len(got.Text) > MaxOutput || err == nil && len(problems) > 0 && problems[0].Name == "" {
			t.Errorf("%d bytes from a template with the problems %v", len(got.Text), problems)
		}
	})
}

// TestStarvedWorkerIsRetryable checks that a worker that is waiting for a CPU gets more time, and then fails with an
// error that does not fail its task.
func TestStarvedWorkerIsRetryable(t *testing.T) {
	for _, c := range []struct {
		runnable, retry bool
		after           time.Duration
	}{{false, false, 30 * time.Second}, {true, true, 10 * time.Minute}} {
		simtime.Test(t, func(t *testing.T) {
			start := time.Now()
			sample := func() proc.Sample { return proc.Sample{Runnable: c.runnable} }
			err := awaitTimeout(t.Context(), maxDuration, sample)
			if took := time.Since(start); took != c.after || errors.Is(err, ErrWorker) != c.retry {
				t.Errorf("%+v: after %s: %v", c, took, err)
			}
		})
	}
}
