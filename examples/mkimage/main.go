package main

import (
	"log"
	"os"

	"github.com/drover-io/drover/internal/testing/image"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 4 {
		log.Fatal("usage: mkimage PROGRAM NAME:TAG ARCHIVE")
	}
	program, name, archive := os.Args[1], os.Args[2], os.Args[3]
	img, err := image.Build(program, image.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if err := image.WriteTar(img, archive, name); err != nil {
		log.Fatal(err)
	}
}
