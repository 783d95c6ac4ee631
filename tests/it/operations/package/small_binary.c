// Stands in for conclave in packaging tests that never run a node. Every command succeeds.
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

int main(int argc, char **argv) {
    if (argc == 3 && strcmp(argv[1], "man-pages") == 0) {
        return chdir(argv[2]) != 0 || creat("conclave.1", 0644) < 0;
    }
    if (argc == 4 && strcmp(argv[1], "manual") == 0) {
        return write(creat(argv[3], 0644), "manual\n", 7) != 7;
    }
    return 0;
}
