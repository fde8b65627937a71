// Probe is the program in the containers of end-to-end tests. Without arguments it serves HTTP on port 8080 and
// responds with the request as it arrived. With arguments it does one thing from inside its container:
//
//	probe write FILE TEXT   writes a file
//	probe read FILE         prints a file
//	probe print TEXT        prints a text, with environment variables expanded
//	probe udp ADDR HEX      sends one packet
//	probe save DURATION     runs until it gets a signal, and then takes that long to exit; with $SERVE it serves HTTP
//	probe fill FILE MIB     writes and syncs a file of that size
//	probe touch DIR N       creates N empty files
//	probe ledger FILE       appends numbers to a file forever, and prints each once it is synced
//	probe eat               uses 256 MiB of memory
//	probe leak              uses memory until it is killed
//	probe serve ADDR        serves HTTP on another address
package main
