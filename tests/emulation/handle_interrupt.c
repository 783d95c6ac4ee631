/* A Windows server that takes a second to shut down after Ctrl-C, and then exits with 42. */
#include <stdio.h>
#include <windows.h>

static BOOL WINAPI shut_down(DWORD event) {
    (void)event;
    Sleep(1000);
    ExitProcess(42);
}

int main(void) {
    SetConsoleCtrlHandler(shut_down, TRUE);
    puts("ready");
    fflush(stdout);
    getchar();
    Sleep(INFINITE);
}
