// Preloaded into a node, this resolves every name to the IP address in the file that RESOLVER_ANSWER names. It takes
// longer than a dial may, and fails if that file is missing.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **result) {
    (void)name;
    sleep(2);

    FILE *file = fopen(getenv("RESOLVER_ANSWER"), "r");
    if (!file) return EAI_AGAIN;
    char line[64];
    const char *address = fgets(line, sizeof line, file);
    fclose(file);

    __typeof__(getaddrinfo) *next = dlsym(RTLD_NEXT, "getaddrinfo");
    return address ? next(address, service, hints, result) : EAI_AGAIN;
}
