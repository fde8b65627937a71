// lookup NAME resolves a name with the C library that it is linked with. It prints the duration of the fastest of five
// lookups in microseconds, followed by the addresses.
#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

int main(int argc, char **argv) {
	long best = -1;
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found, *a;
	for (int i = 0; i < 5; i++) {
		struct timespec from, to;
		clock_gettime(CLOCK_MONOTONIC, &from);
		int code = getaddrinfo(argv[1], 0, &hints, &found);
		clock_gettime(CLOCK_MONOTONIC, &to);
		if (code) {
			printf("%s\n", gai_strerror(code));
			return 1;
		}
		long took = (to.tv_sec - from.tv_sec) * 1000000 + (to.tv_nsec - from.tv_nsec) / 1000;
		if (best < 0 || took < best) best = took;
	}
	printf("%ld", best);
	for (a = found; a; a = a->ai_next) {
		char text[INET6_ADDRSTRLEN];
		getnameinfo(a->ai_addr, a->ai_addrlen, text, sizeof text, 0, 0, NI_NUMERICHOST);
		printf(" %s", text);
	}
	printf("\n");
}
