package manual

import (
	"path/filepath"
	"strings"

	"github.com/drover-io/drover/internal/testing/image"
)

// networkExamples runs the example jobs of the networking pages. The machines cannot reach a registry, so an image of
// the hello program that listens on port 80 stands in for nginx.
func networkExamples(l *lab, s section) {
	m := l.form(inForeground, 3)
	server := m[0]
	img, err := image.Build(filepath.Join(env.bin, "hello"), image.Config{Env: []string{"HELLO_ADDR=:80"}})
	l.check(err)
	l.check(image.WriteTar(img, filepath.Join(server.Dir, "home", "nginx.tar"), "nginx:1.27"))
	server.sh("drover image import nginx.tar")

	for _, c := range s {
		server.writePageFiles(c.page)
		if strings.HasPrefix(c.code(), "curl ") { // the route may not have reached the node yet
			server.shows(l.fill(c.text), "200 OK")
		}
		server.follow(c)
	}
	server.shows("curl -H 'Host: example.com' http://127.0.0.1/blog/2026", `"Alloc"`)
	server.shows(`curl "http://$(drover alloc status site | grep -om1 '[0-9.]*:8080')"`, `"Alloc"`)
	l.healthy(m...)
}
