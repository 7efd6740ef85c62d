// Stand-ins for EGo's loader and Intel's libraries, one for each macro. They open files by the names
// and in the ways that the sources of Open Enclave and of Intel's DCAP 1.23 do, and compute nothing.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static void need(int ok, const char *what) {
  if (ok) return;
  printf("missing: %s\n", what);
  exit(1);
}

static void *load(const char *library, const char *function) {
  void *handle = dlopen(library, RTLD_NOW);
  need(handle != NULL, handle ? "" : dlerror());
  return dlsym(handle, function);
}

#if defined(LOADER)
int main(int argc, char **argv) {
  for (int i = 1; i < argc; i++) printf("%s%s", argv[i], i + 1 < argc ? " " : "\n");
  load("libsgx_enclave_common.so.1", "");
  ((void (*)(void))load("libsgx_dcap_ql.so.1", "quote"))();
}

#elif defined(QL) // links the next one
void certify(void);
void quote(void) { certify(); }

#elif defined(LOGIC)
void certify(void) {
  const char *enclaves[] = {
      "libsgx_pce.signed.so.1", "libsgx_qe3.signed.so.1", "libsgx_id_enclave.signed.so.1"};
  Dl_info self;
  dladdr(certify, &self);
  for (int i = 0; i < 3; i++) {
    char *path;
    asprintf(&path, "%s/%s", dirname(strdup(self.dli_fname)), enclaves[i]);
    need(access(path, R_OK) == 0, path);
  }
  ((void (*)(void))load("libdcap_quoteprov.so.1", "fetch"))();
}

#elif defined(PROVIDER)
void fetch(void) {
  char url[200], *cache;
  FILE *config = fopen("/etc/sgx_default_qcnl.conf", "r");
  need(config && fscanf(config, "{\"pccs_url\":\"%199[^\"]", url) == 1, "pccs_url");
  asprintf(&cache, "%s/.dcap-qcnl", getenv("XDG_CACHE_HOME") ?: getenv("HOME"));
  need(mkdir(cache, 0700) == 0, cache);
  load("libfuture.so.3", ""); // as a later version may

  const char *curl = "libcurl.so.4";
  enum { CURLOPT_URL = 10002, CURLOPT_TIMEOUT = 13 };
  int (*set)(void *, int, ...) = load(curl, "curl_easy_setopt");
  void *request = ((void *(*)(void))load(curl, "curl_easy_init"))();
  set(request, CURLOPT_URL, url);
  set(request, CURLOPT_TIMEOUT, 60L);
  int code = ((int (*)(void *))load(curl, "curl_easy_perform"))(request);
  need(code == 0, ((char *(*)(int))load(curl, "curl_easy_strerror"))(code));
}
#endif
