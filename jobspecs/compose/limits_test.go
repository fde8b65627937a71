package compose

import (
	"fmt"
	"strings"
	"testing"
)

func repeated(n int, line func(i int) string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(line(i) + "\n")
	}
	return b.String()
}

// chainedServices returns a project in which each service publishes a port and connects to the next one.
func chainedServices(n int) string {
	return "name: p\nservices:\n" + repeated(n, func(i int) string {
		return fmt.Sprintf("  s_%d: {image: a, ports: ['%d:80'], environment: {A: a, B: b, URL: 'http://s_%d:81'}}",
			i, 1000+i, i+1)
	})
}

func TestInputPastALimitIsRefused(t *testing.T) {
	doubling := "V0=ab\n" + repeated(26, func(i int) string { return fmt.Sprintf("V%d=${V%d}$V%[2]d", i+1, i) })
	for _, c := range []struct{ compose, file, want string }{
		{chainedServices(101), "", "the project has 101 services, the limit is 100"},
		{chainedServices(1001), "", "the file has 1001 services"},
		{shopWeb + "x-a: " + strings.Repeat("[", 5000) + strings.Repeat("]", 5000), "", ":5: the values are nested"},
		{shopWeb + "    ports: ['1000-1100:1000-1100']", "", ":5: web.ports: the service publishes 101 ports"},
		{shopWeb + "    ports: ['1000-1060', '2000-2060']", "", ":5: web.ports: the service publishes 122 ports"},
		{shopWeb, ".env", ".env: its references insert more than 16 MiB"},
		{shopWeb + "    env_file: web.env", "web.env", "web.env: its references insert more than 16 MiB"},
	} {
		files := map[string]string{"compose.yml": c.compose}
		if c.file != "" {
			files[c.file] = doubling
		}

		_, err := Convert(t.Context(), inputToApply(t, files))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %.300v, want %q", err, c.want)
		}
	}
}

// TestWorkIsLinear counts allocations, which unlike time do not depend on the machine's load.
func TestWorkIsLinear(t *testing.T) {
	perService := func(n int) float64 {
		in := inputToApply(t, map[string]string{"compose.yml": chainedServices(n)})
		return testing.AllocsPerRun(1, func() {
			if _, err := Convert(t.Context(), in); err != nil {
				t.Fatal(err)
			}
		}) / float64(n)
	}

	if few, many := perService(25), perService(100); many > 1.2*few {
		t.Errorf("%.0f allocations per service in a large project, but %.0f in a small one", many, few)
	}
}
