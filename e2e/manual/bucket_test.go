package manual

import (
	"io/fs"
	"os"
	"path/filepath"

	"github.com/drover-io/drover/internal/testing/need"
)

const bucketHost = "s3.example.com"

// bucket is a machine that runs a real S3 server, under the name that the manual uses.
type bucket struct{ *machine }

func startBucket(l *lab, flags string) bucket {
	rclone := filepath.Join(os.Getenv("PEERS_BIN"), "rclone")
	for _, program := range []string{rclone, "restic", "jq"} {
		need.Program(l.t, program)
	}
	l.values["<key-id>"], l.values["<secret-key>"] = "backups", "secret-of-the-bucket"

	b := bucket{l.bootAs("s3")}
	b.writeCertificate("s3", bucketHost)
	b.sh("mkdir -p objects/bucket")
	b.start("rclone.log", l.fill("exec "+rclone+" serve s3 objects --addr :443 --cert s3.pem --key s3.key "+
		"--auth-key <key-id>,<secret-key> "+flags))
	b.admit(b.machine)
	b.shows("curl -q -sS https://"+bucketHost, "")
	return b
}

// admit lets a machine resolve the server and trust its certificate.
func (b bucket) admit(m *machine) {
	m.resolve(bucketHost, b.machine)
	b.copyTo(m, "s3.pem")
	m.sh("cat s3.pem >>/etc/ssl/certs/ca-certificates.crt")
}

// path returns the host's path of an object below the manual's location.
func (b bucket) path(name string) string {
	return filepath.Join(b.Dir, "home/objects/bucket/prod", name)
}

// size returns the total size of the objects.
func (b bucket) size() int64 { return b.sizeOf(b.path("")) }

// sizeOf returns the size of the objects below a directory of the host.
func (b bucket) sizeOf(dir string) (bytes int64) {
	b.lab.check(filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			bytes += info.Size()
		}
		if os.IsNotExist(err) { // it has just been pruned
			return nil
		}
		return err
	}))
	return bytes
}
