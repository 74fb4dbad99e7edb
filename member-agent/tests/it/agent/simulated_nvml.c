// A simulated libnvidia-ml.so: the machine's GPUs are the lines of the file `gpus` beside this library.
//
//   UUID;NAME;STATE     STATE: ok, unopenable, mig, ecc, or the activity of a sound GPU in percent, as COMPUTE or COMPUTE+DECODER
//
// The lines of the file `processes` are the processes on every GPU: PID PERCENT
// Each line that is added to the file `events` is one event: INDEX XID, where XID 0 is a double-bit ECC error.
// GPUs whose indexes differ by 3 share an NVLink, and by 2 a PCIe switch. All are near the CPU in the file `cpu`.
// Names, types and numbers follow nvml.h of CUDA 12.
//
// As with the real library, the memory query is not supported by GPUs that share the machine's memory (here: GB10), errors are
// counted only while a client is there, and the counts go with the last client.
#define _GNU_SOURCE
#include <ctype.h>
#include <dlfcn.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { SUCCESS = 0, UNINITIALIZED = 1, NOT_SUPPORTED = 3, NOT_FOUND = 6, TOO_SMALL = 7, DRIVER_NOT_LOADED = 9, UNKNOWN = 999 };
enum { TIMEOUT = 10 };
enum { EVENT_DOUBLE_BIT_ECC = 0x2, EVENT_XID = 0x8 };
enum { P2P_INDEX_NVLINK = 2, P2P_OK = 0, P2P_NOT_SUPPORTED = 5 };
enum { TOPOLOGY_SINGLE = 10, TOPOLOGY_SYSTEM = 50 };
enum { MAX = 16 };

struct gpu {
    char uuid[96], name[96], state[16];
    // Whether it had errors already when the first client came.
    int old_errors;
};

static struct gpu gpus[MAX];
static int clients;

static FILE *open_beside(const char *name) {
    Dl_info self;
    char path[4096], folder[4096];
    if (!dladdr((void *)open_beside, &self)) return NULL;
    snprintf(folder, sizeof folder, "%s", self.dli_fname);
    snprintf(path, sizeof path, "%s/%s", dirname(folder), name);
    return fopen(path, "r");
}

// The number of GPUs in the file; below zero: there is no driver.
static int read_gpus(void) {
    FILE *file = open_beside("gpus");
    if (!file) return -1;
    struct gpu now[MAX] = {0};
    int count = 0;
    while (count < MAX
           && fscanf(file, " %95[^;];%95[^;];%15s", now[count].uuid, now[count].name, now[count].state) == 3) {
        for (int i = 0; i < MAX; i++)
            if (!strcmp(gpus[i].uuid, now[count].uuid)) now[count].old_errors = gpus[i].old_errors;
        count++;
    }
    fclose(file);
    memcpy(gpus, now, sizeof gpus);
    return count;
}

int nvmlInit_v2(void) {
    int count = read_gpus();
    if (count < 0) return DRIVER_NOT_LOADED;
    if (clients++ == 0)
        for (int i = 0; i < count; i++) gpus[i].old_errors = !strcmp(gpus[i].state, "ecc");
    return SUCCESS;
}

int nvmlShutdown(void) {
    if (!clients) return UNINITIALIZED;
    clients--;
    return SUCCESS;
}

int nvmlSystemGetDriverVersion(char *version, unsigned length) {
    snprintf(version, length, "580.0 (simulated)");
    return SUCCESS;
}

int nvmlDeviceGetCount_v2(unsigned *count) {
    int found = read_gpus();
    if (!clients || found < 0) return UNINITIALIZED;
    *count = (unsigned)found;
    return SUCCESS;
}

static int open_gpu(int index, struct gpu **device) {
    if (!strcmp(gpus[index].state, "unopenable")) return UNKNOWN;
    *device = &gpus[index];
    return SUCCESS;
}

int nvmlDeviceGetHandleByIndex_v2(unsigned index, struct gpu **device) {
    int count = read_gpus();
    if (!clients || count < 0) return UNINITIALIZED;
    return (int)index < count ? open_gpu((int)index, device) : NOT_FOUND;
}

int nvmlDeviceGetHandleByUUID(const char *uuid, struct gpu **device) {
    int count = read_gpus();
    if (!clients || count < 0) return UNINITIALIZED;
    for (int i = 0; i < count; i++)
        if (!strcmp(gpus[i].uuid, uuid)) return open_gpu(i, device);
    return NOT_FOUND;
}

int nvmlDeviceGetUUID(struct gpu *device, char *uuid, unsigned length) {
    snprintf(uuid, length, "%s", device->uuid);
    return SUCCESS;
}

int nvmlDeviceGetName(struct gpu *device, char *name, unsigned length) {
    snprintf(name, length, "%s", device->name);
    return SUCCESS;
}

struct memory {
    unsigned version;
    unsigned long long total, reserved, free, used;
};

// A GPU with an activity uses 1 of 80 GiB. For the others, all amounts stay 0.
int nvmlDeviceGetMemoryInfo_v2(struct gpu *device, struct memory *memory) {
    if (strstr(device->name, "GB10")) return NOT_SUPPORTED;
    if (isdigit(device->state[0])) {
        memory->total = 80ULL << 30;
        memory->used = 1ULL << 30;
    }
    return SUCCESS;
}

int nvmlDeviceGetUtilizationRates(struct gpu *device, unsigned rates[2]) {
    if (!isdigit(device->state[0])) return NOT_SUPPORTED;
    rates[0] = (unsigned)atoi(device->state);
    return SUCCESS;
}

int nvmlDeviceGetDecoderUtilization(struct gpu *device, unsigned *percent, unsigned *period) {
    const char *plus = strchr(device->state, '+');
    if (!plus) return NOT_SUPPORTED;
    *percent = (unsigned)atoi(plus + 1), *period = 1;
    return SUCCESS;
}

struct process {
    unsigned pid;
    unsigned long long at;
    unsigned percent, memory, encoder, decoder;
};

int nvmlDeviceGetProcessUtilization(struct gpu *device, struct process *processes, unsigned *count, unsigned long long since) {
    (void)device, (void)since;
    FILE *file = open_beside("processes");
    if (!file) return NOT_FOUND;
    struct process found[MAX] = {0};
    unsigned room = *count;
    *count = 0;
    while (*count < MAX && fscanf(file, "%u %u", &found[*count].pid, &found[*count].percent) == 2) ++*count;
    fclose(file);
    if (!processes || room < *count) return TOO_SMALL;
    memcpy(processes, found, *count * sizeof *found);
    return SUCCESS;
}

int nvmlDeviceGetMigMode(struct gpu *device, unsigned *current, unsigned *pending) {
    if (!strstr(device->name, "A100")) return NOT_SUPPORTED;
    *current = *pending = !strcmp(device->state, "mig");
    return SUCCESS;
}

int nvmlDeviceGetTotalEccErrors(struct gpu *device, int type, int counter, unsigned long long *errors) {
    (void)type, (void)counter;
    if (strstr(device->name, "GB10")) return NOT_SUPPORTED;
    *errors = !strcmp(device->state, "ecc") && !device->old_errors;
    return SUCCESS;
}

int nvmlSystemGetCudaDriverVersion_v2(int *version) {
    *version = 13000;
    return SUCCESS;
}

int nvmlDeviceGetP2PStatus(struct gpu *one, struct gpu *other, int capability, int *status) {
    *status = capability != P2P_INDEX_NVLINK || labs(one - other) == 3 ? P2P_OK : P2P_NOT_SUPPORTED;
    return SUCCESS;
}

int nvmlDeviceGetTopologyCommonAncestor(struct gpu *one, struct gpu *other, int *level) {
    *level = labs(one - other) == 2 ? TOPOLOGY_SINGLE : TOPOLOGY_SYSTEM;
    return SUCCESS;
}

int nvmlDeviceGetCpuAffinity(struct gpu *device, unsigned words, unsigned long *set) {
    (void)device;
    FILE *file = open_beside("cpu");
    if (!file) return NOT_SUPPORTED;
    unsigned cpu, bits = 8 * sizeof *set;
    memset(set, 0, words * sizeof *set);
    if (fscanf(file, "%u", &cpu) == 1 && cpu / bits < words) set[cpu / bits] = 1UL << cpu % bits;
    fclose(file);
    return SUCCESS;
}

struct event_set {
    unsigned long long types[MAX];
    long offset;
};

struct event {
    struct gpu *device;
    unsigned long long type, data;
    unsigned gpu_instance, compute_instance;
};

int nvmlEventSetCreate(struct event_set **set) {
    *set = calloc(1, sizeof **set);
    return SUCCESS;
}

int nvmlEventSetFree(struct event_set *set) {
    free(set);
    return SUCCESS;
}

int nvmlDeviceGetSupportedEventTypes(struct gpu *device, unsigned long long *types) {
    *types = strstr(device->name, "GB10") ? EVENT_XID : EVENT_XID | EVENT_DOUBLE_BIT_ECC;
    return SUCCESS;
}

int nvmlDeviceRegisterEvents(struct gpu *device, unsigned long long types, struct event_set *set) {
    unsigned long long supported;
    nvmlDeviceGetSupportedEventTypes(device, &supported);
    if (types & ~supported) return NOT_SUPPORTED;
    set->types[device - gpus] |= types;
    return SUCCESS;
}

int nvmlEventSetWait_v2(struct event_set *set, struct event *event, unsigned timeout_ms) {
    FILE *file = open_beside("events");
    unsigned index, xid;
    int has_one = file && !fseek(file, set->offset, SEEK_SET) && fscanf(file, "%u %u", &index, &xid) == 2;
    if (has_one) set->offset = ftell(file);
    if (file) fclose(file);
    if (!has_one) {
        // The real call blocks for its timeout too.
        usleep(timeout_ms * 1000);
        return TIMEOUT;
    }
    *event = (struct event){&gpus[index], xid ? EVENT_XID : EVENT_DOUBLE_BIT_ECC, xid, ~0U, ~0U};
    return set->types[index] & event->type ? SUCCESS : TIMEOUT;
}
