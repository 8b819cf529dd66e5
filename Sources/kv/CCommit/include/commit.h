#ifdef __cplusplus
extern "C" {
#endif

/// The git commit that this binary was built from, or an empty string if it is unknown. Never NULL.
const char *kv_commit(void);

#ifdef __cplusplus
}
#endif
