package main

import (
	"cmp"
	"log"
	"net"
	"os"
	"strings"

	"github.com/drover-io/drover/e2e/csiplugin"
)

func main() {
	cfg := csiplugin.ConfigFrom(os.Getenv)
	host, err := os.Hostname()
	if err != nil {
		log.Fatal(err)
	}
	cfg.NodeID = cmp.Or(cfg.NodeID, host)
	l, err := net.Listen("unix", strings.TrimPrefix(os.Getenv("CSI_ENDPOINT"), "unix://"))
	if err != nil {
		log.Fatal(err)
	}
	storage := csiplugin.OpenDisk(os.Getenv("CSI_STORAGE"), cmp.Or(os.Getenv("CSI_HOST_ROOT"), "/"))
	log.Fatal(csiplugin.Serve(l, storage, cfg))
}
