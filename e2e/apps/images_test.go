package apps

import (
	"archive/tar"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

const (
	imagePath  = "PATH=/usr/local/bin:/usr/lib/postgresql/15/bin:/usr/lib/rabbitmq/bin:/usr/sbin:/usr/bin"
	entrypoint = "/usr/local/bin/docker-entrypoint.sh"
)

// image imitates an official image: its paths, variables, ports and signal, and the way it drops privileges.
type image struct {
	tag     string
	source  string   // directory in testdata/images
	files   []string // where the files of source go
	owner   string   // of dirs, volumes and the files in them; "" is root
	dirs    []string
	volumes []string
	port    string
	config  v1.Config
}

func images() []image {
	script := []string{entrypoint}
	return []image{
		{tag: "postgres:17", source: "postgres", files: script, owner: "postgres", port: "5432/tcp",
			dirs: []string{"/run/postgresql"}, volumes: []string{"/var/lib/postgresql/data"},
			config: v1.Config{Cmd: []string{"postgres"}, StopSignal: "SIGINT"}},
		{tag: "mariadb:10.11", source: "mariadb", files: script, owner: "mysql", port: "3306/tcp",
			dirs: []string{"/run/mysqld"}, volumes: []string{"/var/lib/mysql"},
			config: v1.Config{Cmd: []string{"mariadbd"}}},
		{tag: "redis:7", source: "redis", files: script, owner: "redis", port: "6379/tcp", volumes: []string{"/data"},
			config: v1.Config{Cmd: []string{"redis-server"}, WorkingDir: "/data"}},
		{tag: "rabbitmq:3", source: "rabbitmq", files: script, owner: "rabbitmq", port: "5672/tcp",
			volumes: []string{"/var/lib/rabbitmq"},
			config: v1.Config{Cmd: []string{"rabbitmq-server"}, Env: []string{"HOME=/var/lib/rabbitmq", "LANG=C.UTF-8",
				"RABBITMQ_LOGS=-", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+S 1"}}},
		{tag: "eclipse-mosquitto:2", source: "mosquitto", files: script, owner: "mosquitto", port: "1883/tcp",
			dirs: []string{"/mosquitto", "/mosquitto/config"}, volumes: []string{"/mosquitto/data", "/mosquitto/log"},
			config: v1.Config{Cmd: []string{"mosquitto", "-c", "/mosquitto/config/mosquitto.conf"}}},
		{tag: "influxdb:1.8", source: "influxdb", files: script, owner: "influxdb", port: "8086/tcp",
			volumes: []string{"/var/lib/influxdb"}, config: v1.Config{Cmd: []string{"influxd"}}},
		{tag: "wordpress:6-fpm", source: "wordpress", owner: "www-data", port: "9000/tcp",
			files:   []string{entrypoint, "/usr/src/wp-config.php", "/etc/php/8.2/fpm/php-fpm.conf"},
			volumes: []string{"/var/www/html"},
			config:  v1.Config{Cmd: []string{"php-fpm8.2"}, StopSignal: "SIGQUIT", WorkingDir: "/var/www/html"}},
		{tag: "nginx:1.27", source: "nginx", files: []string{"/etc/nginx/nginx.conf"}, port: "80/tcp",
			config: v1.Config{Cmd: []string{"nginx", "-g", "daemon off;"}, StopSignal: "SIGQUIT"}},
		{tag: "registry:2", source: "registry", files: []string{"/etc/docker/registry/config.yml"}, port: "5000/tcp",
			volumes: []string{"/var/lib/registry"},
			config:  v1.Config{Cmd: []string{"docker-registry", "serve", "/etc/docker/registry/config.yml"}}},
		{tag: "quay.io/coreos/etcd:v3.5.17", port: "2379/tcp", config: v1.Config{Cmd: []string{"etcd"}}},
		{tag: "internetsystemsconsortium/bind9:9.18", owner: "bind", port: "53/udp", dirs: []string{"/run/named"},
			volumes: []string{"/etc/bind", "/var/cache/bind", "/var/lib/bind"},
			config:  v1.Config{Cmd: []string{"named", "-g", "-u", "bind"}}},

		{tag: "clients:1", config: v1.Config{Cmd: []string{"sleep", "infinity"}}},
		{tag: "observer:1", source: "observer", files: []string{entrypoint, "/srv/seeded/from-image"},
			owner: "postgres", dirs: []string{"/srv/seeded"}, volumes: []string{"/srv/anonymous"},
			config: v1.Config{StopSignal: "SIGQUIT", WorkingDir: "/srv", Cmd: []string{entrypoint, "default"},
				Env: []string{"A=image", "B=image", "C=image"}}},
	}
}

// build returns the image. Its containers have the tag and the build number in the variable IMAGE.
func (i image) build(base v1.Layer, number int) (v1.Image, error) {
	c := i.config
	c.Env = append([]string{imagePath, fmt.Sprintf("IMAGE=%s %d", i.tag, number)}, c.Env...)
	if slices.Contains(i.files, entrypoint) {
		c.Entrypoint = []string{filepath.Base(entrypoint)}
	}
	if i.port != "" {
		c.ExposedPorts = map[string]struct{}{i.port: {}}
	}
	c.Volumes = map[string]struct{}{}
	for _, path := range i.volumes {
		c.Volumes[path] = struct{}{}
	}

	top, layerErr := i.layer()
	img, err := mutate.ConfigFile(empty.Image,
		&v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, Config: c, RootFS: v1.RootFS{Type: "layers"}})
	if err := errors.Join(err, layerErr); err != nil {
		return nil, fmt.Errorf("build %s: %w", i.tag, err)
	}
	return mutate.AppendLayers(img, base, top)
}

func (i image) layer() (v1.Layer, error) {
	uid, gid, err := lookUpUser(cmp.Or(i.owner, "root"))
	errs := []error{err}

	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	owned := slices.Concat(i.dirs, i.volumes)
	for _, dir := range owned {
		errs = append(errs, w.WriteHeader(&tar.Header{Name: dir[1:] + "/", Mode: 0o755, Uid: uid, Gid: gid}))
	}

	for _, path := range i.files {
		data, readErr := os.ReadFile(filepath.Join("testdata/images", i.source, filepath.Base(path)))
		header := &tar.Header{Name: path[1:], Mode: 0o755, Size: int64(len(data))}
		if slices.Contains(owned, filepath.Dir(path)) {
			header.Uid, header.Gid = uid, gid
		}
		headerErr := w.WriteHeader(header)
		_, err := w.Write(data)
		errs = append(errs, readErr, headerErr, err)
	}

	if err := errors.Join(append(errs, w.Close())...); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(archive.Bytes())), nil
	})
}

// lookUpUser returns the IDs that a user has in the base layer.
func lookUpUser(name string) (uid, gid int, err error) {
	passwd, err := os.ReadFile(filepath.Join(filepath.Dir(baseLayer()), "passwd"))
	if err != nil {
		return 0, 0, err
	}

	_, entry, _ := strings.Cut("\n"+string(passwd), "\n"+name+":")
	if _, err := fmt.Sscanf(entry, "x:%d:%d", &uid, &gid); err != nil {
		return 0, 0, fmt.Errorf("look up user %s in the base layer: %w", name, err)
	}
	return uid, gid, nil
}
