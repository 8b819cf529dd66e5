#pragma once

#include <stdbool.h>

/// Makes this process the parent of its orphaned descendants, so that it can find and wait for them.
void kv_descendants_adopt(void);

/// Signals all descendants, in any process group or session. Returns false without Linux's /proc.
bool kv_descendants_signal(int number);
