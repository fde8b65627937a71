package execinit

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestCommandCanPrintWhileItsLogCannotBeWritten(t *testing.T) {
	readOnly, err := os.OpenFile(t.TempDir()+"/log", os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer readOnly.Close()

	var in initState
	fd, err := in.outputFor(readOnly, StartRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := unix.Write(int(fd), make([]byte, 1<<20)); err != nil {
		t.Error(err)
	}
	in.stopCopies[0]()
}
