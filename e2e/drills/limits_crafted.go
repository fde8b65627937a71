package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// craftedInputs returns the inputs that no type describes: those in which several fields multiply, and files.
func craftedInputs(route string) []input {
	file := func(name, field string, value any) input {
		data, _ := json.Marshal(map[string]any{field: value}) // strings
		return input{name: name, body: text(string(data))}
	}
	lines := func(n int, line string) string { return strings.ReplaceAll(repeat(n, line), "\n,", "\n") }
	numbers := func(n int) string { return "[" + repeat(n, "1") + "]" }
	const maxEntries = 20_000 // of an image archive
	small, large := tar.Header{Size: 8}, tar.Header{Size: 100_000_000}

	switch route {
	case "job.register", "job.plan":
		return jobInputs()
	case "job.apply", "job.apply.plan":
		return stackInputs(strings.ReplaceAll(route, ".", "-"), "")
	case "job.apply.check":
		return slices.Concat(stackInputs("job-apply-check", ""),
			stackInputs("job-apply-check", `"Preview":{"Stopped":true},`),
			stackInputs("job-apply-check", `"Preview":{"Placement":true},`))
	case "job.parse":
		return []input{
			file("tokens", "JobHCL", `job "a" { datacenters = `+numbers(500_000)+" }"),
			file("list", "JobHCL", `job "a" { datacenters = `+numbers(wide)+" }"),
			file("fractions", "JobHCL", `job "a" { datacenters = [`+repeat(50_000, "0.5")+"] }"),
			file("blocks", "JobHCL", "job \"a\" {\n"+lines(20_000, "task \"t#\" {}\n")+"}"),
			file("loops", "JobHCL", "locals { a = "+strings.Repeat("[for i in range(1000) : ", 3)+"i]]] }"),
		}
	case "job.convert":
		return []input{file("services", "Compose", "services:\n"+lines(10_000, " s#: {image: a}\n"))}
	case "acl.policy.put":
		return []input{
			file("tokens", "Rules", "a = "+numbers(130_000)),
			file("too many tokens", "Rules", "a = "+numbers(500_000)),
			file("rules", "Rules", lines(1000, "namespace \"n#\" { policy = \"write\" }\n")),
			{name: "paths", status: http.StatusOK, body: text(`{"Namespaces":[` + repeat(20, `{"Name":"n#","Variables":[`+
				repeat(1000, `{"Path":"p#","Capabilities":["read"]}`)+"]}") + "]}")},
		}
	case "ingress.config.put":
		tables := func(prefix string, n int) string { return lines(n, "[http.middlewares."+prefix+"#.compress]\n") }
		dotted := func(n int) map[string]string {
			return map[string]string{"a.toml": lines(n, "a#"+strings.Repeat(".a", 43)+"=1\n")}
		}
		return []input{
			file("YAML list", "Files", map[string]string{"a.yml": "a: " + numbers(500_000)}),
			file("YAML keys", "Files", map[string]string{"a.yml": lines(wide, "a#: 1\n")}),
			file("TOML tables", "Files", map[string]string{"a.toml": tables("a", 10_000)}),
			file("TOML files", "Files", map[string]string{"a.toml": tables("a", 7000), "b.toml": tables("b", 7000)}),
			file("too many TOML tables", "Files", map[string]string{"a.toml": tables("a", 15_000)}),
			file("TOML dots", "Files", dotted(3000)),
			file("too many TOML dots", "Files", dotted(10_000)),
		}
	case "volume.import":
		return archiveInputs(
			input{name: "full window", status: http.StatusOK, body: archiveOf(4, large)},
			input{name: "many files", status: http.StatusOK, body: archiveOf(maxEntries, small), files: maxEntries},
			input{name: "deepest path", body: archiveOf(1, tar.Header{Name: strings.Repeat("d/", 2047)})},
			input{name: "too deep a path", status: http.StatusBadRequest,
				body: archiveOf(1, tar.Header{Name: strings.Repeat("d/", 2048)})},
		)
	case "image.import": // refused at their end, where the manifest would be
		const refused = http.StatusBadRequest
		link := tar.Header{Typeflag: tar.TypeSymlink, Linkname: "a"}
		layer := tar.Header{Name: strings.Repeat("a", 64) + "/", Size: small.Size}
		skipped := tar.Header{Typeflag: tar.TypeCont, Size: large.Size}
		return archiveInputs(
			input{name: "full window, skipped", status: refused, body: archiveOf(4, skipped)},
			input{name: "full window, stored", status: refused, body: archiveOf(4, large), files: 4, megabytes: 400},
			input{name: "a file system", status: refused, body: archiveOf(maxEntries, small)},
			input{name: "many layers", status: refused, body: archiveOf(500, layer), files: 500},
			input{name: "most layers", status: refused, body: archiveOf(maxEntries, layer), files: maxEntries},
			input{name: "most links", status: refused, body: archiveOf(maxEntries, link)},
			input{name: "too many links", status: refused, body: archiveOf(maxEntries+1, link)},
		)
	}
	return nil
}

// archiveInputs returns the inputs of every import, followed by more.
func archiveInputs(more ...input) []input {
	long := strings.Repeat("a", 1_000_000)
	return append([]input{
		{name: "long links", copies: 8, body: archiveOf(400, tar.Header{Typeflag: tar.TypeSymlink, Linkname: long})},
		{name: "long headers", status: http.StatusBadRequest,
			body: archiveOf(400, tar.Header{Typeflag: tar.TypeDir, Uname: long})},
		{name: "too large a file", body: func() []byte {
			var out bytes.Buffer // writing to it cannot fail
			_ = tar.NewWriter(&out).WriteHeader(&tar.Header{Name: "a", Size: 1 << 50})
			return append(out.Bytes(), long...)
		}},
	}, more...)
}

// archiveOf returns an archive of n entries, compressed with the largest window that an import accepts.
func archiveOf(n int, h tar.Header) func() []byte {
	return func() []byte {
		var out bytes.Buffer // writing to it cannot fail
		z, _ := zstd.NewWriter(&out, zstd.WithWindowSize(128<<20))
		w := tar.NewWriter(z)
		for i := range n {
			entry := h
			entry.Name, entry.Mode = h.Name+strconv.Itoa(i), 0o755
			content := make([]byte, h.Size)
			copy(content, entry.Name) // containerd stores equal files once
			_ = w.WriteHeader(&entry)
			_, _ = w.Write(content)
		}
		_, _ = w.Close(), z.Close()
		return out.Bytes()
	}
}

// The arguments named fields are additional members of the object, each followed by a comma.

func jobOf(id, fields, groups string) string {
	return fmt.Sprintf(`{"ID":%q,%s"TaskGroups":[%s]}`, id, fields, groups)
}

// groupOf returns a group without allocations. tasks defaults to one task.
func groupOf(name, fields, tasks string) string {
	if tasks == "" {
		tasks = taskOf("t", "")
	}
	return fmt.Sprintf(`{"Name":%q,"Count":0,%s"Tasks":[%s]}`, name, fields, tasks)
}

func taskOf(name, fields string) string {
	return fmt.Sprintf(`{"Name":%q,%s"Driver":"docker","Config":{"image":"localhost/a:1"}}`, name, fields)
}

func list(field string, n int, element string) string {
	return fmt.Sprintf("%q:[%s],", field, repeat(n, element))
}

func jobInputs() []input {
	const ok, invalid = http.StatusOK, http.StatusBadRequest
	job := func(name string, status int, fields string, groups int, groupFields, tasks string) input {
		group := groupOf("g#", strings.ReplaceAll(groupFields, "@", "#"), tasks) // @ is the number of the group
		return input{name: name, status: status, body: text(`{"Job":` + jobOf(objectID, fields, repeat(groups, group)) + "}")}
	}
	tasks := func(n int, fields string) string { return repeat(n, taskOf("t#", fields)) }
	constraints := func(operand, value string) string {
		return list("Constraints", 100, fmt.Sprintf(`{"LTarget":"a","Operand":%q,"RTarget":%q}`, operand, value))
	}
	volumes := `"Volumes":{` + repeat(100, `"v#":{"Type":"host","Source":"v@-#","PerAlloc":true}`) + "},"
	meta := `"Meta":{` + repeat(250, `"k#":""`) + "},"

	perAlloc := job("volumes of many allocations", invalid, "", 100, volumes, "")
	perAlloc.body = text(strings.ReplaceAll(string(perAlloc.body()), `"Count":0`, `"Count":10000`))
	many := job("many at once", 0, "", 100, "", tasks(20, list("Templates", 20, "{}")))
	many.copies = 16
	nomad := job("tasks, from Nomad", ok, "", 99, "", tasks(20, ""))
	nomad.nomad = true

	return []input{
		job("tasks", ok, "", 100, "", tasks(20, "")),
		job("too many tasks", invalid, "", 25, "", repeat(1900, `{"Name":"t#"}`)),
		job("ports", ok, "", 100, `"Networks":[{`+list("DynamicPorts", 100, `{"Label":"p#"}`)+`"Mode":"bridge"}],`, ""),
		job("volumes", ok, "", 100, volumes, ""),
		job("constraints", ok, "", 100, constraints("=", "#"), ""),
		job("regular expressions", invalid, "", 100, constraints("regexp", `(?i)[\x{100}-\x{1e900}]{900}#`), ""),
		job("templates", ok, "", 40, "", tasks(1, list("Templates", 100,
			`{"DestPath":"local/#","EmbeddedTmpl":"{{ nomadVar \"a#\" }}"}`))),
		job("services", ok, "", 100, list("Services", 50, `{"Name":"s@-#","PortLabel":"80"}`), ""),
		job("inherited meta", 0, meta, 50, "", tasks(20,
			list("Templates", 1, `{"DestPath":"local/a","EmbeddedTmpl":"{{ env \"a\" }}"}`)+
				list("Services", 1, `{"Name":"a","Tags":["${NOMAD_META_k1}"]}`))),
		job("inherited secrets", invalid, list("Secrets", 1000, `{"Name":"s#","Path":"a"}`), 100, "", tasks(20, "")),
		job("inherited text", invalid, `"Name":"`+strings.Repeat("a", 500_000)+`",`, 100,
			list("Services", 50, `{"Name":"${NOMAD_JOB_NAME}"}`), ""),
		job("unknown options", invalid, "", 60, "",
			repeat(20, `{"Name":"t#","Driver":"docker","Config":{`+repeat(40, `"a#":1`)+"}}")),
		job("unknown names", 0, repeat(wide, `"Name#":0`)+",", 1, "", ""),
		perAlloc, nomad, many,
	}
}

// stackInputs returns stacks whose names start with prefix.
func stackInputs(prefix, requestFields string) []input {
	stack := func(name string, status, jobs int, fields, groups string) input {
		fields += `"Namespace":"` + teamNamespace + `",`
		return input{name: name + " in a stack " + requestFields, status: status, body: func() []byte {
			id := func(i int) string { return fmt.Sprintf("%s-%s-%d", prefix, name, i) }
			all := make([]string, jobs)
			for i := range all { // @ is the ID of the next job
				all[i] = `{"Job":` + strings.ReplaceAll(jobOf(id(i), fields, groups), "@", id(i+1)) + "}"
			}
			return fmt.Appendf(nil, `{%s"Namespace":%q,"Stack":%q,"Jobs":[%s]}`, requestFields, teamNamespace, id(0),
				strings.Join(all, ","))
		}}
	}
	const ok, tooLarge = http.StatusOK, http.StatusRequestEntityTooLarge
	dependency := `{"Job":"@","Condition":"started"}`

	restricted := stack("plugins", ok, 200, "",
		groupOf("g", "", taskOf("t", `"CSIPluginConfig":{"ID":"p","Type":"controller"},`)))
	plugins := restricted
	plugins.body = func() []byte {
		return bytes.ReplaceAll(restricted.body(), []byte(teamNamespace), []byte("default"))
	}

	return []input{
		plugins,
		stack("conflicts", 0, 2000, "", groupOf("g",
			list("Services", 1, `{"Name":"@","PortLabel":"80","Ingress":{"Hosts":["same.example.test"]}}`), "")),
		stack("chain", ok, 2000, list("DependsOn", 1, dependency), groupOf("g", "", "")),
		stack("groups", ok, 40, list("DependsOn", 20, dependency), repeat(100, groupOf("g#", "", ""))),
		stack("services", ok, 2000, "", groupOf("g", list("Services", 3, `{"Name":"@-#"}`), "")),
		stack("hosts", ok, 1000, "", groupOf("g",
			list("Services", 1, `{"Name":"@","PortLabel":"80","Ingress":{"Hosts":["@.example.test"]}}`), "")),
		stack("tasks", ok, 5, "", repeat(100, groupOf("g#", "", repeat(19, taskOf("t#", ""))))),
		stack("values", ok, 50, "", groupOf("g", "", taskOf("t", `"Env":{`+repeat(2000, `"k#":"@"`)+"},"))),
		stack("invalid", 0, 45, "", repeat(100, groupOf("g#", "", repeat(20, `{"Name":"t#"}`)))),
		stack("excess-jobs", tooLarge, 30_000, "", groupOf("g", "", "")),
		stack("excess-tasks", tooLarge, 45, "", repeat(100, groupOf("g#", "", repeat(20, taskOf("t#", ""))))),
	}
}
