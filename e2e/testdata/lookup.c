// Prints the first address of a name, or the error of the C library.
#include <netdb.h>
#include <stdio.h>

int main(int argc, char **argv) {
	struct addrinfo *found;
	char text[64];
	int err = getaddrinfo(argv[1], NULL, NULL, &found);
	if (!err)
		err = getnameinfo(found->ai_addr, found->ai_addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST);
	puts(err == EAI_NONAME ? "unknown" : err ? gai_strerror(err) : text);
	return 0;
}
